package sealing

import (
	"cmp"
	"slices"
	"time"

	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
)

// An anchor is a report that puts the hash of a recording's newest chunk into the audit log.
const (
	firstAnchor = 5 * time.Second // how long after its start a recording's hash is first reported
	anchorPause = 2 * time.Minute // how often the hash is reported again while the recording keeps growing
	// anchorRetry is how long to wait after a hash report could not be saved. Retrying at once would waste report
	// sequence numbers, because each attempt may use one up.
	anchorRetry = 30 * time.Second
	maxAnchors  = 256 // the most recording hashes that one call of Sealer.tick reports
)

// needsAnchor reports whether the recording has changed since it was last reported to the audit log.
func (c *chain) needsAnchor() bool {
	return c.anchor() != c.Anchored && (c.Header.Number > 0 || c.Gaps > 0)
}

// dueAnchors returns the reports of recording hashes (anchors) that are due. The caller saves them after it has synced
// the journal. If the report queue is full, nothing is lost, because a later call builds the reports again from the
// recordings' state. The caller holds mu.
func (s *Sealer) dueAnchors() (reports []statement.Report) {
	host := s.c.Host.Snapshot()
	now := s.c.Clock.Boot()
	if host.Rules < feature.RecordingHashes || host.Removed != nil || now < s.anchorsFrom {
		return nil
	}

	var due []*chain
	for _, c := range s.chains {
		if c.needsAnchor() && !c.awaitsLeftoverCheck() && (c.Over || now >= c.anchorAt || (c.Gaps > 0 && c.Anchored.Gaps == 0)) {
			due = append(due, c)
		}
	}
	slices.SortFunc(due, func(a, b *chain) int { // recordings with gaps come first, because they raise an alert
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
	saved, err := s.reports.SaveWhatFits(reports)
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
