package health

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
)

// Besides publishing its current state, the host reports changes of that state to the audit log. Alerts are derived
// from that log, and older brokers learn the state in no other way.
//
// Reports are rate-limited, so that a flapping host cannot fill the log. Two kinds of bad news bypass the limit: that
// the host has stopped enforcing, and a finding with a new ID. So the limit can delay the report of a fix, but not that
// of a new problem.

const (
	repeatAfter    = 24 * time.Hour
	maxReports     = 10 // the most rate-limited reports per reportPeriod
	maxModeReports = 30 // a separate limit per reportPeriod for reports that the host has switched from observing to enforcing
	reportPeriod   = time.Hour
)

// stateReporter decides when to report the host's state to the audit log.
type stateReporter struct {
	m *Monitor

	mode    statement.Mode // the mode in the last report; "" before the first
	summary string         // the names of the findings in the last report
	sentAt  time.Duration  // boottime of the last report
	// The finding IDs in the last report that was within the rate limit, and in all reports since. A finding with any
	// other ID is new, and is reported even if the limit has been reached.
	reported []string

	quota, modeQuota clock.Quota                  // limited to maxReports and maxModeReports
	since            map[finding.ID]time.Duration // the boottime at which each current finding first appeared
}

// report sends the host's state to the audit log if it has changed, or if the last report is a day old. The rate limits
// above may delay it.
func (r *stateReporter) report(state assessment) {
	now := r.m.c.Clock.Boot()
	found := r.lasting(state, now)
	var ids, names []string
	for _, f := range found {
		ids = append(ids, string(f.ID))
		names = append(names, f.Name())
	}
	slices.Sort(names)
	summary := strings.Join(names, "\n")

	switch {
	case r.mode == statement.Enforcing && state.mode == statement.Observing:
	case r.mode == statement.Observing && state.mode == statement.Enforcing && r.modeQuota.Take(now, maxModeReports, reportPeriod):
	case state.checking, state.mode == r.mode && summary == r.summary && now-r.sentAt < repeatAfter:
		return
	case r.quota.Take(now, maxReports, reportPeriod):
		r.reported = nil
	case !slices.ContainsFunc(ids, func(id string) bool { return !slices.Contains(r.reported, id) }):
		return
	}

	r.mode = state.mode
	r.summary = summary
	r.sentAt = now
	r.reported = lists.SortedSet(slices.Concat(r.reported, ids))
	r.m.c.Reports.Put(statement.Report{What: statement.HostReady, Service: "pim-hostd", At: r.m.c.Clock.Now(),
		Mode: state.mode, Version: r.m.c.Version, Items: itemsOf(found)})
}

// lasting returns the findings that are worth writing to the audit log. It omits connection problems, because the
// report would reach the brokers only after the problem is over. Findings from doctor's checks are included at once.
// Those that the agent noticed by itself are included only after they have persisted for a moment.
func (r *stateReporter) lasting(state assessment, now time.Duration) []finding.Finding {
	var found []finding.Finding
	since := map[finding.ID]time.Duration{}
	for _, c := range state.findings {
		first, known := r.since[c.ID]
		if !known {
			first = now
		}
		since[c.ID] = first
		if c.Kind != finding.Connection && (state.byDoctor(c) || now-first >= hoststate.Every/2) {
			found = append(found, c.Finding)
		}
	}
	r.since = since
	return found
}

// itemsOf turns findings into the items of a report, up to the report's limit.
func itemsOf(found []finding.Finding) []string {
	var items []string
	for i, f := range found {
		if i == statement.MaxItems-1 && len(found) > statement.MaxItems {
			return append(items, "and "+strconv.Itoa(len(found)-i)+" more: pim-hostd doctor")
		}
		items = append(items, itemOf(f))
	}
	return items
}

// itemOf formats a finding as one line of a report. It appends the suggested fix if that fits within the length limit.
func itemOf(f finding.Finding) string {
	item := text.Printable(string(f.ID) + ": " + f.Where + ": " + strings.TrimPrefix(f.What, f.Where+": "))
	if withNext := item + text.Printable("; try: "+f.Next); f.Next != "" && len(withNext) <= statement.MaxItem {
		return withNext
	}
	return text.Shorten(item, statement.MaxItem)
}
