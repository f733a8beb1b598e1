package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
)

// coverage summarises the gaps in the audit log during the period.
type coverage struct {
	Hosts, Complete int
	OfLog           *lack   // gaps that affect every host; nil if there are none
	OfHosts         []*lack // one item for each host with gaps; the host that lacks the most comes first
	Further         int     // how many problems verification found apart from these gaps
	isUnchecked     bool    // archived events were lost or not read
}

// lack summarises the audit log's gaps for one host, or the gaps that affect the whole log.
type lack struct {
	Host    statement.HostName
	Reasons []verdict.Reason

	grants    int               // number of grants that the host knows but the audit log lacks
	details   int               // other reasons that are not a stretch of time, such as a missing recording
	size      statement.Seconds // total length of the gaps within the period
	until     statement.Time    // end of the gaps counted so far, so that overlaps count only once
	isUnknown bool              // whether a gap's start or end is unknown
	// isFormer is set if the host was no longer enrolled when the period began. Missing reports from such a host can
	// still matter, because a host in a pool can enrol again by itself, without an operator.
	isFormer bool
}

// Size says how much of the period is missing.
func (l *lack) Size() string {
	var parts []string
	if l.isUnknown {
		parts = append(parts, "up to "+roughly(l.size))
	} else if l.grants+l.details < len(l.Reasons) {
		parts = append(parts, roughly(l.size))
	}
	if l.grants > 0 {
		parts = append(parts, text.Count(l.grants, "grant"))
	}
	if l.details > 0 {
		parts = append(parts, text.Count(l.details, "detail")+", such as a recording")
	}
	return strings.Join(parts, " and ")
}

// timeGaps are the reasons for which whole sessions may be missing during some time.
var timeGaps = []verdict.Code{reader.Restored, reader.PeriodNotCovered, reader.HostSilent, reader.ClockWrong,
	hostverify.ReportsMissing, hostverify.Running}

// noteGaps sums up the reasons of the verdict, so that the first page cannot contradict the list of those reasons.
func (p *period) noteGaps() {
	c := &p.Coverage
	byHost := map[statement.HostName]*lack{}
	byStart := func(a, b verdict.Reason) int { return cmp.Compare(a.From, b.From) }
	for _, r := range slices.SortedStableFunc(slices.Values(p.Verdict.Reasons), byStart) {
		c.isUnchecked = c.isUnchecked || (r.Code == reader.EventsNotChecked && r.Grant == "")
		if r.VerifiedUpTo != 0 { // still open, but nothing is missing
			continue
		}
		if r.Host == "" && r.Code != reader.Restored && r.Code != reader.PeriodNotCovered {
			c.Further++
			continue
		}

		l := lists.GetOrAdd(byHost, r.Host)
		l.Host = r.Host
		l.isFormer = p.hosts[r.Host] == nil && p.Scope.hasHost(r.Host)
		l.Reasons = append(l.Reasons, r)
		if r.Code == reader.Restored && r.Host == "" {
			p.noteRestore(r)
		}
		if r.Code == reader.GrantMissing {
			l.grants++
			continue
		}
		if !slices.Contains(timeGaps, r.Code) {
			l.details++
			continue
		}
		l.isUnknown = l.isUnknown || r.From == 0 || r.Until == 0
		from := max(r.From, p.since, l.until)
		l.until = max(from, min(cmp.Or(r.Until, p.end()), p.end()))
		l.size += l.until.Sub(from)
	}

	c.OfLog = byHost[""]
	delete(byHost, "")
	c.OfHosts = slices.SortedFunc(maps.Values(byHost), func(a, b *lack) int {
		return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.Host, b.Host))
	})
	c.Hosts = len(p.hosts)
	for name := range p.hosts {
		if byHost[name] == nil {
			c.Complete++
		}
	}
}

// Summary returns a sentence such as "The audit log is complete for 599 of 600 hosts; web7 lacks 2 hours."
func (c coverage) Summary() string {
	if c.isUnchecked {
		return "Part of the audit log could not be checked, so any host may have gaps."
	}
	if c.Hosts == 0 && c.OfLog == nil {
		return ""
	}
	sentence := "The audit log is"
	if c.OfLog != nil {
		sentence = "The whole audit log lacks " + c.OfLog.Size() + ". Apart from that, it is"
	}
	sentence += fmt.Sprintf(" complete for %d of %s", c.Complete, text.Count(c.Hosts, "host"))

	var sizes []string
	for _, l := range c.OfHosts {
		size := fmt.Sprintf("%s lacks %s", l.Host, l.Size())
		if l.isFormer {
			size = "the former host " + size
		}
		sizes = append(sizes, size)
	}
	return strings.TrimSuffix(sentence+"; "+some(sizes), "; ") + "."
}
