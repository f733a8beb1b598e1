package verify

import (
	"cmp"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/event"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// Allowances for clocks that differ and for what is still on its way.
const (
	Slack       = hostverify.Slack      // between a window and what a host did in it
	reportDelay = statement.Seconds(30) // between something on a host and its report
)

// Input is what Open judges. Only Chain, Known and LoggedUnder are trusted.
type Input struct {
	ID    string       // g-…, or e-N@HOST for a break-glass entry
	Chain policy.Chain // with those keys of providers that the caller has fetched itself

	// Events are, in the record's order: the request, decisions and opening of the grant and of those that extend it; the
	// ProviderKeysChanged that their sign-ins need; and for each host its enrolments, its removal, and all of its
	// reports from the last one before the grant to the first one after. Other events do no harm.
	Events []event.Event

	Listed   []Listed              // what stores say that they have; the record names the rest
	Removals []statement.Proof     // of hosts, beside those in Events; optional
	Known    []statement.Enrolment // enrolments that the caller has verified by other means; optional
	Host     statement.HostName    // judge only this host; optional
	AllHosts bool                  // Events has every host that labels may select, and the HostDropped of those that left
	Adopted  Adoptions             // required if NeedsAdoptions
	Now      statement.Time        // or the time at which the events and pieces were copied

	// LastRevisions has, by ID, the last policy revision in the window of a grant by label. Without it, all revisions count.
	LastRevisions map[string]uint64
	LoggedUnder   map[statement.Hash]uint64 // see hostverify.Trust; optional

	// VerifiedUpTo returns verdict.Reason.VerifiedUpTo for a machine, or zero if it may hold back reports. It is optional.
	VerifiedUpTo func(hostverify.Reporter) statement.Time
}

// Listed is a store's claim that it has a recording. The session is what its first piece claims.
type Listed struct {
	ID      statement.RecordingID `json:"recording"`
	Host    statement.HostName    `json:"host"`
	Session string                `json:"session"`
	Began   statement.Time        `json:"began"`
}

// Access is a grant or a break-glass entry with what the record proves of its recordings.
type Access struct {
	ID          string
	Who         string           // the holder, or the custodians
	Grant       *broker.Grant    // nil for an entry, and for a grant that is not proven
	Proof       hostverify.Grant // of Grant
	From, Until statement.Time   // with extensions; Until is zero for an entry without a report of its end

	Recordings []*Recording // in order of time; each needs Read
	Remarks    []Remark     // those that are about no one recording

	VerifiedUpTo map[statement.HostName]statement.Time // see Input

	chain    policy.Chain
	adopted  Adoptions
	revision uint64 // that proves the grant
	entry    string // the session of an entry
	now      statement.Time
	hosts    []statement.HostName
	machines []*machine       // that could have honoured the grant, by name and then by age
	limits   []verdict.Reason // of the caller's input; they have no remark
}

// Open verifies what the record says of a grant or entry. If that proves no access, there is a fault and no recording.
func Open(in Input) *Access { return NewLog(in).Open(in.ID, in.Listed) }

// Open is the function Open for one of the log's grants or entries. listed may be nil.
func (l *Log) Open(id string, listed []Listed) *Access {
	a := &Access{ID: id, chain: l.trust.Chain, adopted: l.in.Adopted, now: l.in.Now, VerifiedUpTo: map[statement.HostName]statement.Time{}}
	var account hostverify.Account
	only := l.in.Host
	if session, host, isEntry := strings.Cut(id, "@"); isEntry {
		a.entry = session
		only = statement.HostName(host)
		account = l.fleet.EntryAccount(only, session, l.in.Now)
	} else if err := l.proveGrant(a); err != nil {
		a.remark(Remark{}.saying(Unapproved, "the signed messages in the audit log do not prove %s: %v", id, err))
		return a
	} else {
		account = l.fleet.Account(a.Proof, l.in.Now, only)
	}
	a.From, a.Until = account.Window()
	a.hosts = hostsToJudge(account, listed, only)
	for _, reporter := range account.Reporters() {
		a.machines = append(a.machines, a.machineOf(reporter))
		name := reporter.Host.Name()
		_, isReplacement := a.VerifiedUpTo[name] // which cannot vouch for the machine before it
		if l.in.VerifiedUpTo != nil && !isReplacement {
			a.VerifiedUpTo[name] = l.in.VerifiedUpTo(reporter)
		}
	}
	l.tellForgeries(a)
	a.tellGaps(account)
	if a.From == 0 {
		return a
	}
	a.readEntry()
	a.judgeHosts(listed)
	slices.SortStableFunc(a.Recordings, func(x, y *Recording) int { return cmp.Compare(x.Began, y.Began) })
	return a
}

// remark adds a remark. What a host lacks at no particular time may be from the whole window.
func (a *Access) remark(r Remark) {
	if r.Host != "" && r.From == 0 && r.Until == 0 {
		r.From = a.From
		r.Until = a.Until
	}
	a.Remarks = append(a.Remarks, r)
}

func (a *Access) tellGaps(account hostverify.Account) {
	for _, gap := range account.Gaps() {
		if gap.Code == hostverify.HostsUnknown {
			a.limits = append(a.limits, gap.Reason)
			continue
		}
		a.remark(Remark{Kind: Kind(gap.Code), Host: gap.Host, First: gap.First, Last: gap.Last, From: gap.From,
			Until: gap.Until, Text: gap.Text})
	}
}

// readEntry finds who entered, and under which revision, or that the host does not know.
func (a *Access) readEntry() {
	for _, m := range a.machines {
		for _, r := range m.reports {
			if a.isAbout(r) && r.What == statement.HostEntered {
				var names []string
				for _, custodian := range r.Custodians() {
					names = append(names, custodian.Name)
				}
				a.Who = cmp.Or(strings.Join(names, ", "), string(r.Account))
				a.revision = r.Policy.Revision
				if summary.EntryKind(r.Report) == summary.ByGap { // the host never reports an end of that
					a.Remarks = slices.DeleteFunc(a.Remarks, func(r Remark) bool { return r.Kind == Running })
					a.remark(Remark{Host: m.Name, Until: r.At}.saying(Gap,
						"%s reports a gap in its own log of break-glass and console sessions: %s", m.Name, strings.Join(r.Items, "; ")))
				}
			}
		}
	}
}

// hostsToJudge returns the hosts that the account depends on, and any other that a store names.
func hostsToJudge(account hostverify.Account, listed []Listed, only statement.HostName) []statement.HostName {
	if only != "" {
		return []statement.HostName{only}
	}
	names := account.Hosts()
	for _, l := range listed {
		names = append(names, l.Host)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Hosts returns the hosts that the verdict depends on, sorted.
func (a *Access) Hosts() []statement.HostName { return slices.Clone(a.hosts) }

// IsRecorded is false if the access is proven and has no recording, and no policy of its time asked for any. A sudo run
// is also recorded when another grant of its user asks for that.
func (a *Access) IsRecorded() bool {
	if a.From == 0 || len(a.Recordings) > 0 {
		return true
	}
	last := a.chain.Ref().Revision
	if !slices.ContainsFunc(a.Remarks, func(r Remark) bool { return r.Kind.IsFault() || r.Kind == Running }) {
		last = a.revision // the hosts' reports are complete, and name every revision that they went by
		for _, m := range a.machines {
			for _, r := range m.reports {
				if a.isAbout(r) {
					last = max(last, r.Policy.Revision)
				}
			}
		}
	}
	topic := policy.TopicRecordings
	if a.Grant != nil {
		topic = policy.TopicRole(a.Grant.Role)
	}
	for doc := range a.chain.Until(last).Versions(a.revision, topic) {
		if (a.Grant == nil && doc.Recordings != nil) || (a.Grant != nil && doc.Roles[a.Grant.Role].Record != policy.RecordNone) {
			return true
		}
	}
	return false
}

// IsByLabel reports whether the grant names no hosts. Nothing signed says which hosts it had then, so brokers can hide
// all of one without a remark.
func (a *Access) IsByLabel() bool { return a.Grant != nil && a.Grant.HasOpenHosts() }

// isAbout reports whether a report is of this grant or entry.
func (a *Access) isAbout(r placed) bool {
	if a.entry != "" {
		return r.Grant == "" && r.Session == a.entry
	}
	return r.Grant == a.ID
}

// isOver reports whether hosts have had time to report the end.
func (a *Access) isOver() bool { return a.Until != 0 && a.now > a.Until.Add(Slack) }
