package report

import (
	"cmp"
	"slices"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// host collects the reports for one host name. Several machines may have had that name at different times.
type host struct {
	Name     statement.HostName
	Mode     statement.Mode
	Reported statement.Time    // when the host reported Mode
	Findings []string          // the problems in the host's latest status report
	Observed statement.Seconds // time spent in observe mode during the period
	Released statement.Time    // when the host last stopped enforcing in the period
	Left     statement.Time    // zero if a machine had the name at the end of the period
	Removals []statement.Time  // when each machine with this name left in the period
	IsSilent bool

	enrolled   statement.Time
	logged     statement.Time // when the host's latest status report was logged, by the brokers' clock
	concern    int            // sort key; the table lists the highest first
	privileges []string
}

// fleet groups the hosts that were enrolled during the period by their state at its end.
type fleet struct {
	Count                        int
	Enforcing, Observing, Silent []statement.HostName
	Removed                      []statement.HostName // once for each removal, even if the host enrolled again
	Interrupted                  []statement.HostName // enforcing hosts that stopped enforcing for part of the period
	PartlyScanned                []statement.HostName // their last list of standing privileges is incomplete
	Exceptions                   []*host
	Others                       []statement.HostName
}

func (p *period) followHosts(ev event.Event, row summary.Event) {
	switch ev.(type) {
	case *event.HostRemoved, *event.HostDropped:
		lists.GetOrAdd(p.hosts, summary.SubjectOf(ev).Host).privileges = nil
	}
	switch report := row.Report(); report.What {
	case statement.HostPrivileges:
		lists.GetOrAdd(p.hosts, report.Host).privileges = hostprivileges.Effective(report.Items)
	case statement.HostReady:
		p.noteMode(row)
	}
}

func (p *period) noteMode(row summary.Event) {
	report := row.Report()
	h := lists.GetOrAdd(p.hosts, report.Host)
	at := min(row.When(), row.At)
	p.countObserved(h, at)
	if h.Mode == statement.Enforcing && report.Mode == statement.Observing && row.At >= p.since {
		h.Released = at
	}
	h.Mode = report.Mode
	h.Reported = at
	h.logged = row.At
	h.Findings = report.Items
}

// countObserved adds the time since the host's last report to h.Observed, if that report said it was in observe mode.
func (p *period) countObserved(h *host, until statement.Time) {
	if h.Mode == statement.Observing {
		h.Observed += max(0, until.Sub(max(h.Reported, p.since)))
	}
}

// noteFleet notes which hosts were enrolled during the period. It returns the hosts that enrolled before the period and
// have not reported their mode (enforce or observe) in the events read so far. The caller must search earlier events
// for their mode.
func (p *period) noteFleet(f *summary.Follower) (unknown []statement.HostName) {
	p.revision = max(p.revision, f.RevisionAt(p.until-1))
	for name, terms := range f.Machines {
		terms = lists.Drop(terms, func(t hostverify.Term) bool { return t.From >= p.until || t.Until <= p.since })
		if len(terms) == 0 || !p.Scope.hasHost(name) {
			delete(p.hosts, name)
			continue
		}

		h := lists.GetOrAdd(p.hosts, name)
		last := terms[len(terms)-1]
		h.enrolled = last.From
		if last.Until < p.until {
			h.Left = last.Until
		}
		for _, t := range terms {
			if t.Until < p.until {
				h.Removals = append(h.Removals, t.Until)
			}
		}
		if h.Mode == "" && last.From < p.since {
			unknown = append(unknown, name)
		}
	}
	return unknown
}

func (p *page) addHosts() {
	for _, r := range p.Verdict.Reasons {
		if h := p.hosts[r.Host]; h != nil && r.Code == reader.HostSilent && r.Until > h.enrolled {
			h.IsSilent = true
		}
	}
	maxSilence := statement.Seconds(p.policy().Alert(policy.HostSilent).Threshold)

	f := &p.Fleet
	f.Count = len(p.hosts)
	for _, name := range lists.SortedKeys(p.hosts) {
		h := p.hosts[name]
		h.Name = name
		// Ignore a mode that was reported before this host enrolled. It came from an earlier machine with the same
		// name.
		if h.logged < h.enrolled {
			h.Mode = ""
		}
		h.IsSilent = h.IsSilent || h.Mode == "" || p.end().Sub(h.logged) > max(maxSilence, statement.Day)
		p.countObserved(h, cmp.Or(h.Left, p.end()))
		f.add(h)
		for _, privilege := range h.privileges {
			p.privileges[hostprivileges.Readable(privilege)]++
			if hostprivileges.ParseItem(privilege).Kind == hostprivileges.KindUnknown {
				f.PartlyScanned = lists.AppendNew(f.PartlyScanned, name)
			}
		}
	}
	p.Privileges = mostFrequent(p.privileges)
	slices.SortStableFunc(f.Exceptions, func(a, b *host) int { return b.concern - a.concern })
}

func (f *fleet) add(h *host) {
	for range h.Removals {
		f.Removed = append(f.Removed, h.Name)
		h.concern = 1
	}
	switch {
	case h.Left != 0:
	case h.IsSilent:
		f.Silent = append(f.Silent, h.Name)
		h.concern = 3
	case h.Mode != statement.Enforcing:
		f.Observing = append(f.Observing, h.Name)
		h.concern = 4
	case h.Released != 0:
		f.Interrupted = append(f.Interrupted, h.Name)
		h.concern = 2
		fallthrough
	default:
		f.Enforcing = append(f.Enforcing, h.Name)
	}

	if h.concern > 0 || h.Observed > 0 || len(h.Findings) > 0 {
		f.Exceptions = append(f.Exceptions, h)
	} else {
		f.Others = append(f.Others, h.Name)
	}
}
