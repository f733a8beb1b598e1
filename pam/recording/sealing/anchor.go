package sealing

import (
	"cmp"
	"slices"
	"time"

	"pim-ssh/broker/statement"
)

const (
	anchorRules = 6               // from this version of the rules on, brokers take anchors
	firstAnchor = 5 * time.Second // after a recording began
	anchorPause = 2 * time.Minute // between two anchors of a recording that grows
	// anchorRetry follows an anchor that could not be saved: each try may use a number of the host's reports.
	anchorRetry = 30 * time.Second
	maxAnchors  = 256 // in one tick
)

// needsAnchor reports whether the record lacks something of the recording.
func (c *chain) needsAnchor() bool {
	return c.anchor() != c.Anchored && (c.Header.Number > 0 || c.Gaps > 0)
}

// dueAnchors returns the reports to save after the next sync. While the outbox has no room, a recording's state
// stands for its anchor. The caller holds mu.
func (s *Sealer) dueAnchors() (reports []statement.Report) {
	host := s.c.Host.Snapshot()
	now := s.c.Clock.Boot()
	if host.Rules < anchorRules || host.Removed != nil || now < s.anchorsFrom {
		return nil
	}
	var due []*chain
	for _, c := range s.chains {
		if c.needsAnchor() && !c.awaitsLeftoverCheck() && (c.Over || now >= c.anchorAt || (c.Gaps > 0 && c.Anchored.Gaps == 0)) {
			due = append(due, c)
		}
	}
	slices.SortFunc(due, func(a, b *chain) int { // those with gaps first, since they raise an alert
		return cmp.Or(cmp.Compare(min(b.Gaps, 1), min(a.Gaps, 1)), cmp.Compare(a.since, b.since))
	})
	for _, c := range due[:min(len(due), maxAnchors)] {
		h := c.Header
		reports = append(reports, statement.Report{What: statement.SessionRecorded, Grant: string(h.Grant),
			Session: h.Session, Service: h.Service, Account: h.Account, At: cmp.Or(h.Until, host.Now()), Why: c.Why,
			Anchor: new(c.anchor())})
	}
	return reports
}

func (s *Sealer) saveAnchors(reports []statement.Report) {
	if len(reports) == 0 {
		return
	}
	saved, err := s.reports.SaveIfRoom(reports)
	now := s.c.Clock.Boot()
	if err != nil {
		s.anchorsFrom = now + anchorRetry
		s.logRarely("cannot save the report of a recording's hash; trying again later", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, report := range reports[:saved] {
		c := s.chains[report.Anchor.ID]
		c.Anchored = *report.Anchor
		c.anchorAt = now + anchorPause
		s.note(c)
	}
}
