package agent

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/display"
	"pim-ssh/pam/grants"
)

// readiness reports to the brokers whether this host enforces and what its doctor found: when that changes, and once a
// day.
type readiness struct {
	a        *Agent
	others   []grants.Finding // what the doctor found last, beside ways past the grants
	looked   bool             // whether it has looked
	nextLook time.Duration    // boottime of its next look

	lastSummary string          // what was reported last: mode, version, ids and places
	lastSent    time.Duration   // boottime of the last report
	sentAt      []time.Duration // when the last maxReports were sent
}

const (
	doctorPause  = 5 * time.Minute
	repeatAfter  = 24 * time.Hour
	maxReports   = 10 // reports in reportPeriod: a host that comes and goes must not fill the record
	reportPeriod = time.Hour
)

// runDoctor runs the doctor's checks of the whole host again and again. They run apart from watchFindings, because
// brokers that do not answer delay them.
func (a *Agent) runDoctor(ctx context.Context) {
	if a.Watch.All == nil {
		return
	}
	r := readiness{a: a}
	for ctx.Err() == nil {
		r.look(ctx)
		select {
		case <-ctx.Done():
			return
		case <-a.Clock.After(quickLookPause):
		}
	}
}

func (r *readiness) look(ctx context.Context) {
	now := r.a.Clock.Boot()
	if !r.looked || now >= r.nextLook {
		all, err := r.a.Watch.All(ctx)
		if ctx.Err() != nil {
			return
		}
		known := r.others
		if err != nil {
			r.a.Log.Error("the doctor did not look at this host", "error", err)
		} else {
			r.others = slices.DeleteFunc(all, func(h grants.Finding) bool { return h.Kind == grants.Connection })
			r.looked = true
		}
		r.nextLook = r.a.Clock.Boot() + doctorPause
		if len(r.others) > 0 && !slices.Equal(r.others, known) {
			// the finding may be true for a moment only, as while a revision arrives
			r.nextLook = r.a.Clock.Boot() + retryLookPause
		}
	}
	if r.looked {
		r.report()
	}
}

// report sends the readiness when it changed, or when the last report is a day old.
func (r *readiness) report() {
	r.a.Ledger.RLock()
	// Findings that root accepted are reported with the standing privileges.
	findings := slices.DeleteFunc(slices.Clone(r.a.Ledger.Findings.All), func(h grants.Finding) bool {
		return h.Accepted
	})
	r.a.Ledger.RUnlock()
	mode := statement.Observing
	if r.a.isEnforcing() {
		mode = statement.Enforcing
	}
	found := slices.Concat(findings, r.others, r.a.Copies())
	summary := fmt.Sprint(mode, r.a.Version)
	for _, h := range found {
		summary += "\n" + h.ID + " " + h.Where
	}
	now := r.a.Clock.Boot()
	r.sentAt = slices.DeleteFunc(r.sentAt, func(at time.Duration) bool { return now-at > reportPeriod })
	if summary == r.lastSummary && now-r.lastSent < repeatAfter || len(r.sentAt) >= maxReports {
		return
	}
	r.lastSummary, r.lastSent, r.sentAt = summary, now, append(r.sentAt, now)
	r.a.Reports.Put(statement.Report{What: statement.HostReady, Service: "pim-hostd", At: r.a.Clock.Now(), Mode: mode,
		Version: r.a.Version, Items: itemsOf(found)})
}

// itemsOf turns findings into the items of a report, up to the report's limit.
func itemsOf(found []grants.Finding) []string {
	var items []string
	for i, h := range found {
		if i == statement.MaxItems-1 && len(found) > statement.MaxItems {
			return append(items, "and "+strconv.Itoa(len(found)-i)+" more: pim-hostd doctor")
		}
		items = append(items, itemOf(h))
	}
	return items
}

func itemOf(h grants.Finding) string {
	return display.Shorten(display.Printable(h.ID+": "+h.Where+": "+strings.TrimPrefix(h.What, h.Where+": ")),
		statement.MaxItem)
}
