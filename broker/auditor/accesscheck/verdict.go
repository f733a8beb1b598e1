package accesscheck

import (
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
)

// Verdict returns the overall result of verifying the access, from its remarks and from the problems that Read found.
// To cover a recording's chunks, call Read to the end first. Otherwise only the audit log's reports about that
// recording are considered.
func (a *Access) Verdict() verdict.Verdict {
	reasons := slices.Clone(a.limits)
	for _, r := range a.Remarks {
		reasons = append(reasons, a.Reasons(r)...)
	}
	for _, rec := range a.Recordings {
		reasons = append(reasons, rec.reasons...)
		if !rec.isRead {
			reasons = append(reasons, a.Reasons(a.checkByAnchors(rec))...)
		}
	}

	if a.From == 0 && len(reasons) == 0 {
		return verdict.Verdict{}
	}
	return verdict.Of(reasons...)
}

// checkByAnchors checks whether a recording is complete, using only the host's newest report about it in the audit log.
// It reads no chunks. It returns the zero Remark if the report shows nothing missing.
func (a *Access) checkByAnchors(rec *Recording) Remark {
	anchor, report := rec.newestAnchor()
	about := Remark{Host: rec.Host, Session: rec.Session, Recording: rec.ID, From: rec.Began}
	switch {
	case anchor.Last && anchor.Pieces == 0:
		return about.withText(Unrecorded, "%s could not record session %s: %s", rec.Host, rec.Session, report.Why)
	case anchor.Gaps > 0:
		return about.withText(a.kindOfGaps(report), "%s reports gaps in the recording of %s, %d in all: %s", rec.Host, rec.Session, anchor.Gaps,
			report.Why)
	case anchor.Last:
		return Remark{}
	}

	about.From = max(about.From, report.At)
	if a.isOver() {
		return about.withText(Cut, "%s never reported the end of the recording of %s", rec.Host, rec.Session)
	}
	return about.withText(Running, "the recording of %s on %s is not finished", rec.Session, rec.Host)
}

// kindOfGaps tells a detached tmux or a nohup job from a recording that has lost something. The host has said what
// happened, and record: true allows it, so the audit log lacks nothing.
func (a *Access) kindOfGaps(report placed) Kind {
	isAllowed := !a.IsPlayed && a.Grant != nil && a.Grant.Record == policy.RecordOn
	if isAllowed && report.Anchor.Last && report.Anchor.Gaps == 1 && strings.Contains(report.Why, statement.Outlived) {
		return Outlived
	}
	return Gap
}

// Reasons returns how a remark affects the overall verdict. A problem gives one verdict.Reason, whose code is the
// remark's kind. A harmless remark gives nil.
func (a *Access) Reasons(r Remark) []verdict.Reason {
	reason := verdict.Reason{State: verdict.Failed, Code: verdict.Code(r.Kind), Host: r.Host, From: r.From, Until: r.Until,
		Grant: a.grantID(), Text: r.Text}
	switch r.Kind {
	case "", NoCommand, WorkLeft, Outlived, Unavailable:
		return nil
	case Elsewhere:
		// An Elsewhere remark that names no host is harmless. It only says that this grant extends an earlier grant,
		// and that the earlier sessions are recorded under that grant.
		if r.Host == "" {
			return nil
		}
		reason.State = verdict.Incomplete
	case Unconfirmed, ReportsMissing, Summed, Unrecorded, Missing, Unanchored, Cut, Gap, Unreadable, Running, Expired:
		reason.State = verdict.Incomplete
	}

	if r.Kind == Running {
		reason.VerifiedUpTo = a.VerifiedUpTo[r.Host]
	}
	isRemoved := func(m *machine) bool { return m.Name == r.Host && m.Retired != 0 }
	hasNewKey := func(m *machine) bool { return m.Name == r.Host && m.Retired == 0 && m.Host.Former().Identity() != "" }
	if slices.Contains([]Kind{Running, Cut, Unanchored}, r.Kind) && slices.ContainsFunc(a.machines, isRemoved) &&
		!slices.ContainsFunc(a.machines, hasNewKey) {
		reason.Next = verdict.NextForRemovedHost
	}
	return []verdict.Reason{reason}
}

// grantID returns the grant's ID, or "" for a break-glass session.
func (a *Access) grantID() broker.GrantID {
	if strings.Contains(a.ID, "@") {
		return ""
	}
	return broker.GrantID(a.ID)
}
