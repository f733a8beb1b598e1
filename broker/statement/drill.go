package statement

// Drill says that these custodians are about to test break-glass on a host. Brokers accept it under rules 6 and later.
// It gives no access: it only changes the text of the alerts that the drill raises.
type Drill struct {
	Head       `json:",embed"`
	On         HostName `json:"on"`
	Custodians []Person `json:"custodians"` // sorted, unique
}

func (d Drill) check() error {
	return firstError(d.Head.check(KindDrill, byPerson), checkParses("on", d.On, ParseHostName),
		checkSorted("custodians", d.Custodians, 1, maxEntered, ParsePerson))
}
