package reader

import (
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
)

// grantList is what one pass over the log collects for the Grants method.
type grantList struct {
	follower *summary.Follower
	sum      *summary.Accesses
	missing  *grantFinder

	// These fields are set only by prepareAnswer.
	machines machineScan
	running  runningScans
	next     uint64 // the index of the event that the running scans need next
}

func (s *Selection) newGrantList() *grantList {
	sum := summary.NewAccesses(s.Question)
	sum.NoCommands = s.NoCommands
	sum.Ungranted = s.Ungranted
	sum.CountsHost = s.CountsHost
	return &grantList{follower: summary.NewFollower(s.chain), sum: sum, missing: newGrantFinder(s.Question)}
}

func (l *grantList) isFor(q summary.Question) bool { return l != nil && l.missing.Question == q }

// add takes the next event, with its row from l.follower.
func (l *grantList) add(e event.Event, row summary.Event) {
	l.sum.Add(e, row)
	l.missing.add(e, row)
	// The scans must see every event. If this pass skips one, they stay there, and Answer continues them.
	if row.Index == l.next {
		l.running.take(e)
		l.next++
	}
}

func (s *Selection) readGrants() (*grantList, error) {
	if s.prepared.isFor(s.Question) {
		return s.prepared, nil
	}
	p, err := s.plan()
	if err != nil {
		return nil, err
	}
	l := s.newGrantList()
	return l, s.read(p, func(e event.Event) error {
		row, _ := l.follower.Row(e)
		l.add(e, row)
		return nil
	})
}

// prepareAnswer returns a grantList that also scans the hosts' reports, so that Answer need not read the period again
// for either. It returns nil if the query has a filter. It also does so after an error, which is left for Answer.
func (s *Selection) prepareAnswer() *grantList {
	if s.NamesSomething() {
		return nil
	}
	period := s.withQuery(summary.Question{Since: max(s.Since, s.AnswerSince), Until: s.Until})
	period.Ungranted = s.Ungranted
	period.CountsHost = s.CountsHost
	l := period.newGrantList()

	var err error
	l.machines, err = period.periodMachines()
	if err != nil || s.scanTogether(l.machines.scans, max(1, s.Since)) != nil { // some start before the pass does
		return nil
	}
	l.running = runningOf(l.machines.scans)
	for _, scan := range l.running {
		l.next = scan.next
	}
	return l
}
