package health

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker/hoststate"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/pam/doctor/finding"
)

// The record gets the host's state as a report: alerts come from it, and older brokers have nothing else. A host
// whose state comes and goes must not fill the record, so reports are rationed. Bad news is exempt: that the host has
// stopped enforcing, or has a finding with an id that is new. So the record may be late in saying that something was
// mended, and is not late in saying that something broke.

const (
	repeatAfter    = 24 * time.Hour
	maxReports     = 10 // rationed reports in reportPeriod
	maxModeReports = 30 // reports in reportPeriod that the host enforces again
	reportPeriod   = time.Hour
)

// stateReporter decides which states of the host become reports.
type stateReporter struct {
	m *Monitor

	mode     statement.Mode // of the last report; "" before the first
	summary  string         // its ids and names
	sentAt   time.Duration  // its boottime
	reported []string       // the ids in the last rationed report and in all since

	rationed, enforcing ration
	since               map[finding.ID]time.Duration // boottime since which each of the agent's own findings has lasted
}

// ration counts reports within reportPeriod, by their boottimes.
type ration []time.Duration

// take counts one more report, unless there are so many already.
func (r *ration) take(now time.Duration, most int) bool {
	*r = slices.DeleteFunc(*r, func(at time.Duration) bool { return now-at > reportPeriod })
	if len(*r) >= most {
		return false
	}
	*r = append(*r, now)
	return true
}

// report sends the state when it has changed and may be sent, or when the last report is a day old.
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
	case r.mode == statement.Observing && state.mode == statement.Enforcing && r.enforcing.take(now, maxModeReports):
	case state.checking, state.mode == r.mode && summary == r.summary && now-r.sentAt < repeatAfter:
		return
	case r.rationed.take(now, maxReports):
		r.reported = nil
	case !slices.ContainsFunc(ids, func(id string) bool { return !slices.Contains(r.reported, id) }):
		return
	}
	r.mode = state.mode
	r.summary = summary
	r.sentAt = now
	r.reported = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.reported, ids))))
	r.m.c.Reports.Put(statement.Report{What: statement.HostReady, Service: "pim-hostd", At: r.m.c.Clock.Now(),
		Mode: state.mode, Version: r.m.c.Version, Items: itemsOf(found)})
}

// lasting returns the findings that belong in the record. It leaves out those about the connection, which are over when
// a report arrives, and those of the agent that have lasted only a moment.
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

// itemOf writes a finding as one item, with its next step if there is room.
func itemOf(f finding.Finding) string {
	item := text.Printable(string(f.ID) + ": " + f.Where + ": " + strings.TrimPrefix(f.What, f.Where+": "))
	if withNext := item + text.Printable("; try: "+f.Next); f.Next != "" && len(withNext) <= statement.MaxItem {
		return withNext
	}
	return text.Shorten(item, statement.MaxItem)
}
