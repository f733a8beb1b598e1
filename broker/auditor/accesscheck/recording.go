package accesscheck

import (
	"cmp"
	"math"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
)

// Recording is one session recording. We know of it either from a hash in the audit log, or because a store claims to
// have it. In the second case, nothing about the recording is verified until Read finds a valid chunk.
type Recording struct {
	Listed
	Service string            `json:"service"` // sshd or sudo
	Account statement.Account `json:"account"`
	Command string            `json:"command,omitzero"` // the sudo command, according to the audit log

	// Under is set if the host filed the recording under a different grant from the one that allowed the session. It is
	// the ID of that other grant.
	Under string `json:"recorded_under,omitzero"`
	// AllowedBy is the ID of the grant that allowed the recorded sudo command. Show the recording with that grant, even
	// if the host stored it under another of the user's grants. The field is set only for recordings that have a hash
	// in the audit log.
	AllowedBy string `json:"-"`

	machines []*machine // the machines that may have signed the chunks
	anchors  []placed   // the reports that carry chunk hashes, in sequence
	opened   order      // position of the report that opened the session
	closed   statement.Time
	revision uint64         // the policy revision that the host was using when the recording began
	until    statement.Time // when the grant or break-glass session ends
	isRead   bool
	reasons  []verdict.Reason // the problems that Read found
}

// addAnchored adds to a.Recordings each recording of this access whose hash the machine m reported to the audit log.
func (a *Access) addAnchored(m *machine) {
	found := map[statement.RecordingID]*Recording{}
	for _, r := range m.reports {
		if r.What != statement.SessionRecorded || (!a.isAbout(r) && !m.isInOwnSession(r)) {
			continue
		}
		rec := found[r.Anchor.ID]
		if rec == nil {
			rec = &Recording{Listed: Listed{r.Anchor.ID, m.Name, r.Session, r.At}, Service: r.Service, Account: r.Account,
				machines: []*machine{m}, revision: r.Policy.Revision, until: a.Until}
			if !a.isAbout(r) {
				rec.Under = r.Grant
			}
			rec.addSession(m, m.sessionOf(r))
			found[rec.ID] = rec
			a.Recordings = append(a.Recordings, rec)
		}
		rec.anchors = append(rec.anchors, r)
	}
}

// addListed adds a host's recordings that stores list but that have no hash in the audit log.
func (a *Access) addListed(host statement.HostName, machines []*machine, listed []Listed) {
	anchored := map[statement.RecordingID]bool{}
	seen := map[Listed]bool{}
	for _, rec := range a.Recordings {
		anchored[rec.ID] = true
	}

	for _, l := range listed {
		key := Listed{ID: l.ID, Session: l.Session}
		if anchored[l.ID] || seen[key] {
			continue
		}
		seen[key] = true
		if len(machines) == 0 {
			a.remark(Remark{Host: host, Session: l.Session, Recording: l.ID}.withText(OutsideGrant,
				"recording %s of %s is listed for %s, but is not shown: the access did not cover any host of that name", l.ID, host, a.ID))
			continue
		}

		rec := &Recording{Listed: l, machines: machines, revision: a.revision}
		for _, m := range machines {
			opened := m.opening(l.Session, order{sequence: math.MaxUint64})
			for opened.Sequence != 0 && (!a.isAbout(opened) || opened.At > l.Began.Add(reportDelay)) {
				opened = m.opening(l.Session, opened.order())
			}
			rec.addSession(m, opened)
		}
		// Show the recording with this grant, even if another grant allowed the sudo command. It would otherwise be
		// shown nowhere: verifying the other grant could find it only by its hash in the audit log, and no hash was
		// logged.
		rec.AllowedBy = ""
		a.Recordings = append(a.Recordings, rec)
	}
}

// addSession fills in the recording's times, account and command from the host's reports about its session.
func (rec *Recording) addSession(m *machine, opened placed) {
	if opened.Sequence == 0 {
		return
	}

	rec.Began = opened.At
	rec.Service = cmp.Or(rec.Service, opened.Service)
	rec.Account = cmp.Or(rec.Account, opened.Account)
	rec.opened = opened.order()
	rec.closed = m.closing(opened).At
	rec.revision = opened.Policy.Revision
	if opened.Service == serviceLogin {
		return
	}

	start, _ := slices.BinarySearchFunc(m.reports, opened.order(), byOrder)
	for _, r := range m.reports[start:] {
		if r.What == statement.CommandRan && r.Session == opened.Session {
			rec.Command = r.Command
			rec.AllowedBy = r.Grant
			return
		}
	}
}

// newestAnchor returns the logged hash that covers the most chunks, and the report that carried it. Both are zero if
// there is none.
func (rec *Recording) newestAnchor() (newest statement.Anchor, by placed) {
	for _, r := range rec.anchors {
		if r.Anchor.Pieces >= newest.Pieces {
			newest = *r.Anchor
			by = r
		}
	}
	return newest, by
}

// Overlaps reports whether any part of the recording may fall within a period. A zero time means no limit.
func (rec *Recording) Overlaps(since, until statement.Time) bool {
	anchor, report := rec.newestAnchor()
	ended := report.At
	// If the recording has a gap, a process may have kept running after the recording stopped. Assume that the process
	// ran until the grant or break-glass session ended.
	if anchor.Gaps > 0 {
		ended = max(ended, cmp.Or(rec.until, since))
	}
	return !(anchor.Last && ended < since) && (until == 0 || rec.Began < until || len(rec.anchors) == 0)
}

// recipients returns the public keys for which a recording may have been encrypted. It collects them from every policy
// revision that the host may have used while recording.
func (a *Access) recipients(rec *Recording) (all []string) {
	_, newest := rec.newestAnchor()
	last := cmp.Or(newest.Policy.Revision, a.chain.Ref().Revision)
	for doc := range a.chain.Until(last).Versions(rec.revision, policy.TopicRecordings) {
		if r := doc.Recordings; r != nil {
			all = append(all, text.Strings(r.Recipients)...)
		}
	}
	return lists.SortedSet(all)
}
