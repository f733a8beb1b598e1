package fsm

import (
	"cmp"
	"strconv"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// The daily budget bounds what a runaway adds to the record. All reports count against a host's, and refused statements
// against a key's. The event that spends a budget is followed by BudgetSpent. For the rest of the day the host's reports
// of sessions and sudo runs are refused, and refusals leave no event. Nothing else is decided differently, so whatever
// would be accepted of a person still is. A host can also reach its ceiling: see ceiling.go.

// enrolmentsBudget is for the refused enrolments of one host or pool, from rules 7: whoever has a used token can sign any
// number of them.
const enrolmentsBudget = 5_000_000

// spending is what one spender has added to the record on the day of State.now.
type spending struct {
	Spender event.Spender `json:"spender"`
	Bytes   int64         `json:"bytes"`
	Told    bool          `json:"told,omitzero"`    // by a BudgetSpent, and the budget was not raised since
	Capped  bool          `json:"capped,omitzero"`  // the same for the ceiling
	Reserve int64         `json:"reserve,omitzero"` // bytes above the ceiling, which are not in Bytes
}

func (u spending) isOver(budget int64) bool { return u.Told && budget > 0 && u.Bytes >= budget }

func dayOf(t statement.Time) statement.Time { return t - t%statement.Time(statement.Day) }

func (s *State) budgetOf(who event.Spender) int64 {
	switch {
	case who.Host != "":
		return s.chain.Current().DailyBudget.Host
	case who.IsEnrolments():
		return enrolmentsBudget
	}
	return s.chain.Current().DailyBudget.Key
}

// chargeOf returns against whose budget an event counts, and with how many bytes; 0 if it does not count.
func (s *State) chargeOf(e event.Event) (who event.Spender, bytes int64) {
	var p statement.Proof
	switch e := e.(type) {
	case *event.HostReported:
		who.Host = e.Host
		p = e.Proof
	case *event.HostRenewed:
		if s.Rules() < 7 {
			return who, 0
		}
		who.Host = e.Host
		p = e.Proof
	case *event.StatementRefused:
		if e.Statement == statement.KindEnrolment {
			return s.chargeOfEnrolment(e)
		}
		who.Host = e.Host
		who.Person = e.Person
		p = e.Proof
		who.Blocked = e.Why.Code == "key-blocked" || e.ForSubjectBlock()
	default:
		return who, 0
	}
	if s.budgetOf(who) == 0 && s.ceilingOf(who) == 0 {
		return who, 0
	}
	if who.Host == "" {
		who.With = s.signedWith(p)
	}
	return who, int64(len(p.Payload))
}

// chargeOfEnrolment never charges the host, because other machines can name it. A pool's machine can choose any name.
func (s *State) chargeOfEnrolment(e *event.StatementRefused) (who event.Spender, bytes int64) {
	if s.Rules() < 7 {
		return who, 0
	}
	who.With = "host " + string(e.Host)
	if pool := bodyOf[statement.HostToken](bodyOf[statement.Enrolment](e.Proof).Token).Pool; pool != "" {
		who.With = "pool " + string(pool)
	}
	return who, int64(len(e.Proof.Payload))
}

func (s *State) signedWith(p statement.Proof) string {
	if signer, _ := SignerOf(s.chain.Current(), p); !signer.Listed() {
		return string(signer.Holder()) // a new key costs them nothing
	}
	o, err := statement.Open(p)
	if err != nil {
		return "" // the rules have opened it
	}
	return o.Signers[0].Key.Fingerprint()
}

// spentToday returns what a spender has added on the day of this command.
func (t *transition) spentToday(who event.Spender) spending {
	if dayOf(t.now) != dayOf(t.state.now) {
		return spending{}
	}
	return t.state.spendings.at(spenderKey(who))
}

// checkDailyBudget refuses what a host sends above its ceiling, and below that a report that the host is to sum up.
// Neither refusal is recorded. Hosts know the second by its kind, because no other report is refused as expired, and
// use the report's number again.
func (t *transition) checkDailyBudget(b statement.Body) error {
	if err := t.checkCeiling(b); err != nil {
		return err
	}
	r, is := b.(statement.Report)
	who := event.Spender{Host: r.Host}
	if is && r.Sequence > t.state.hosts.at(r.Host).Sequence && t.spentToday(who).isOver(t.state.budgetOf(who)) && r.MayBeSummed() {
		return broker.Refuse(broker.Expired, "daily-budget-spent", r.Host, dayOf(t.now).Add(statement.Day))
	}
	return nil
}

// Unrecorded is the cause of a refusal that has no event because of a daily budget. The leader sums those up.
type Unrecorded struct {
	error
	Spender event.Spender
}

// Unwrap returns the refusal.
func (u Unrecorded) Unwrap() error { return u.error }

// chargeDailyBudget counts the event of a statement, or takes it back if it is a refusal past the budget. It returns
// the statement's refusal, if any.
func (t *transition) chargeDailyBudget(refusal error) error {
	if len(t.events) != 1 {
		return refusal
	}
	who, bytes := t.state.chargeOf(t.events[0])
	if bytes == 0 {
		return refusal
	}
	spent := t.spentToday(who)
	tomorrow := dayOf(t.now).Add(statement.Day)
	budget := t.state.budgetOf(who)
	ceiling := t.state.ceilingOf(who)
	switch {
	case budget > 0 && !spent.isOver(budget) && spent.Bytes+bytes >= budget:
		t.addEvent(&event.BudgetSpent{Spender: who, Bytes: budget, Until: tomorrow})
	case spent.isOver(budget) && refusal != nil && t.checks.Code == nil && t.checks.Old == nil: // a guess must count
		t.events = nil
		return Unrecorded{refusal, who}
	case ceiling > 0 && !spent.isAtCeiling(ceiling) && spent.Bytes+bytes >= ceiling:
		t.addEvent(&event.BudgetSpent{Spender: who, Bytes: ceiling, Until: tomorrow, Ceiling: true})
	}
	return refusal
}

// SumUp returns the command that records a sum of refusals.
func SumUp(sum event.RefusalSum, at statement.Time) Command {
	return Command{V: CommandVersion, At: at, Kind: SumRefusals, Refusals: sum}
}

func (t *transition) sumRefusals(sum event.RefusalSum) {
	if t.rules >= 6 && sum.Count > 0 && sum.From <= sum.Until && sum.Until <= t.now {
		t.addEvent(&event.RefusalsSummed{RefusalSum: sum})
	}
}

// countSpending counts an event. before is the time of the one before it.
func (s *State) countSpending(e event.Event, before statement.Time) {
	if dayOf(before) != dayOf(s.now) {
		s.spendings = newTable[string, spending]()
		s.spendingSums = digestMap[event.Spender]{}
	}
	switch e := e.(type) {
	case *event.BudgetSpent:
		s.noteSpent(e)
	case *event.HostEnrolled:
		if who := (event.Spender{Host: e.Host}); s.Rules() >= 7 { // a replacement does not pay for the machine before it
			s.spendingSums.Set(who, nil)
			s.spendings.delete(spenderKey(who))
		}
	default:
		if who, bytes := s.chargeOf(e); bytes > 0 {
			s.charge(who, bytes)
		}
	}
}

func (s *State) charge(who event.Spender, bytes int64) {
	u := s.spendings.at(spenderKey(who))
	u.Spender = who
	u.Told = u.isOver(s.budgetOf(who))
	u.Capped = u.isAtCeiling(s.ceilingOf(who))
	if u.Capped {
		u.Reserve += bytes
	} else {
		u.Bytes += bytes
	}
	s.putSpending(u)
}

func (s *State) noteSpent(e *event.BudgetSpent) {
	u := s.spendings.at(spenderKey(e.Spender))
	u.Spender = e.Spender
	switch {
	case e.Ceiling:
		u.Capped = true
	case s.ceilingOf(e.Spender) > 0: // if stewards have just lowered the budget, there must still be room for summaries
		u.Told = true
		u.Bytes = e.Bytes
	default:
		u.Told = true
	}
	s.putSpending(u)
}

func (s *State) putSpending(u spending) {
	s.spendingSums.Set(u.Spender, u)
	s.spendings.set(spenderKey(u.Spender), u)
}

// spenderKey is unique, because the names of hosts and users contain no line breaks.
func spenderKey(who event.Spender) string {
	return string(who.Host) + "\n" + string(who.Person) + "\n" + who.With + "\n" + strconv.FormatBool(who.Blocked)
}

func compareSpendings(x, y spending) int {
	a := x.Spender
	b := y.Spender
	order := cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Person, b.Person), cmp.Compare(a.With, b.With))
	switch {
	case order != 0 || a.Blocked == b.Blocked:
		return order
	case a.Blocked:
		return 1
	}
	return -1
}

// dailyBudgetUsed returns how much of its budget the busiest host or key has spent today, from 0 to 1. For a
// host without a budget, the ceiling counts.
func (s *State) dailyBudgetUsed(now statement.Time) (used float64) {
	for u := range s.spendings.values() {
		if budget := cmp.Or(s.budgetOf(u.Spender), s.ceilingOf(u.Spender)); budget > 0 && dayOf(now) == dayOf(s.now) {
			used = max(used, min(1, float64(u.Bytes)/float64(budget)))
		}
	}
	return used
}
