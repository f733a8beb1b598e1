package reader

import (
	"cmp"
	"context"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
)

// This file checks whether a host still has unsent reports from the queried period, when the log has nothing later from
// that host. The log alone cannot tell, because an idle host also sends nothing. So we use the host's live status. It
// contains a report count: the host's signed statement of how many reports it has made.

// hostStatuses is the newest status of each host, as one broker shows it.
type hostStatuses struct {
	of  map[statement.HostName]api.HostStateView // nil when reading a copy of the log
	err error
}

// fetchStatuses fetches the hosts' live statuses from a broker. Each status says how many reports the host has made. Call
// fetchStatuses before reading the log, or reports made in between would appear to be missing from the log.
func (l *Logs) fetchStatuses(ctx context.Context) (s hostStatuses) {
	if l.client == nil {
		return s
	}
	s.of = map[statement.HostName]api.HostStateView{}
	brokers, err := l.client.API(ctx)
	var views []api.HostStateView
	if err == nil {
		views, err = brokers.HostStates(ctx, "")
	}

	for _, view := range views {
		s.of[view.Host] = view
	}
	s.err = err
	return s
}

// reportCountOf verifies and returns a machine's report count, its signed statement of how many reports it has made. It
// rejects a count that is dated in the future, because a broker could keep presenting that count as current.
func (s *Selection) reportCountOf(m *machine) (hoststate.ReportCount, bool) {
	if m.LastReport != nil {
		return hoststate.ReportCount{At: m.Until, Last: *m.LastReport}, true
	}
	p := cmp.Or(m.removal.Tally, s.statuses.of[m.name].State.Tally)
	if p == nil {
		return hoststate.ReportCount{}, false
	}
	t, err := hoststate.OpenReportCount(*p, m.Identity)
	if err != nil || t.At > s.now.Add(hostverify.Slack) {
		return hoststate.ReportCount{}, false
	}
	return t, true
}

// verifiedUpTo returns the time up to which the log provably has all of a host's reports, or zero if there is no proof.
// It implements accesscheck.Input.VerifiedUpTo.
//
// The proof is the host's signed statement of how many reports it has made, which may be at most hostverify.Slack old.
// The result is the current time minus that limit, and not the time of signing, so that it is the same for every host.
func (x *gatherer) verifiedUpTo(r hostverify.Reporter) statement.Time {
	s := x.auditLog
	m := machine{name: r.Host.Name()}
	m.Identity = r.Host.Identity()
	count, isCached := x.reportCounts[m.Identity]
	if !isCached {
		count, _ = s.reportCountOf(&m)
		x.reportCounts[m.Identity] = count
	}
	upTo := s.now.Add(-hostverify.Slack)
	if count.At < upTo || count.Last > r.Last {
		return 0
	}
	return min(upTo, cmp.Or(s.Until, upTo))
}

// checkTail checks whether a machine may still have unsent reports from before the given end time. If so, it returns a
// reason for an incomplete verdict.
func (s *Selection) checkTail(m *machine, end statement.Time) []verdict.Reason {
	if m.isClosed {
		return nil
	}

	count, hasCount := s.reportCountOf(m)
	from := cmp.Or(m.last.At, m.enrolled)
	isCounted := count.Last <= m.last.Sequence
	// The machine may have sent reports before the part of the log that was read.
	if m.last.At == 0 && m.enrolled < s.now.Add(-maxSilence) {
		from = 0
	}
	if isCounted {
		from = max(from, count.At)
	}

	next := "" // The advice to show to the user. If it stays empty, the default advice for an enrolled host is used.
	silent := func(format string, args ...any) []verdict.Reason {
		when := "before " + end.String()
		from = min(from, end)
		if from != 0 {
			when = fmt.Sprintf("between %s and %s", from, end)
		}
		return []verdict.Reason{{State: verdict.Incomplete, Code: HostSilent, Host: m.name, From: from, Until: end, Next: next,
			Text: fmt.Sprintf("%s %s, so its reports from %s may be missing", m.name, fmt.Sprintf(format, args...), when)}}
	}

	// A connected host's report count is always a little old. That excuse does not hold for a host that is known to be silent.
	wasConnected := !m.removal.Silent && count.At >= m.Removed.Add(-hostverify.Slack)

	switch {
	case m.Token.Pool != "" && m.last.IsPowerOff() && isCounted && !count.Backlog, m.LastReport != nil && isCounted:
		return nil
	case m.Removed != 0 && isCounted && !count.Backlog && (count.At >= end || wasConnected):
		return nil
	case m.IsDropped:
		next = "see the machine's own logs for that time; if it is gone, pim-ssh host remove " + string(m.name) + " excludes it from later periods"
		return silent("was dropped from its pool at %s without having reported a power-off", m.Until)
	case m.Until != broker.Never:
		next = "see the machine's own logs for that time"
		end = min(end, m.Until)
		if m.removal.Silent {
			return silent("was removed at %s while it was silent", m.Until)
		}
		if m.LastReport != nil {
			return silent("had made more reports when it replaced its identity at %s", m.Until)
		}
		return silent("was removed at %s", m.Until)
	case max(m.lastReportAt, m.enrolled) < s.now.Add(-maxSilence):
		return silent("has sent no report for two days")
	case !isCounted:
		return silent("is ahead of the audit log")
	case count.At > end:
		return nil
	case s.statuses.err != nil:
		next = "check pim-ssh cluster status, then try again"
		return silent("is not known to be connected to a broker")
	case s.statuses.of[m.name].Silent:
		return silent("is not connected to a broker")
	case count.Backlog:
		return silent("is still sending earlier reports")
	case (hasCount || (m.signsReportCounts && s.statuses.of != nil)) && count.At < s.now.Add(-hostverify.Slack):
		return silent("has not recently confirmed that it has sent all its reports")
	}
	return nil
}
