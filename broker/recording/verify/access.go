package verify

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Allowances for clocks that differ and for what is still on its way.
const (
	Slack       = 2 * broker.MaxAhead   // between a window and what a host did in it
	reportDelay = statement.Seconds(30) // between something on a host and its report
)

// Input is what Open judges. Only Chain and Known are trusted.
type Input struct {
	ID    string       // g-…, or e-N@HOST for a break-glass entry
	Chain policy.Chain // with those keys of providers that the caller has fetched itself

	// Events are, in the record's order: the request and decisions of the grant and of those that extend it; the
	// ProviderKeysChanged that their sign-ins need; and for each host its enrolments, its removal, and all of its
	// reports from the last one before the grant to the first one after. Other events do no harm.
	Events []event.Event

	Listed   []Listed              // what stores say that they have; the record names the rest
	Removals []statement.Proof     // of hosts, beside those in Events; optional
	Known    []statement.Enrolment // enrolments that the caller has verified by other means; optional
	Host     statement.HostName    // judge only this host; optional
	Now      statement.Time        // or the time at which the events and pieces were copied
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
	Who         string         // the holder, or the custodians
	Grant       *broker.Grant  // nil for an entry, and for a grant that is not proven
	From, Until statement.Time // with extensions; Until is zero for an entry without a report of its end

	Recordings []*Recording // in order of time; each needs Read
	Remarks    []Remark     // those that are about no one recording

	chain        policy.Chain
	recordedKeys []policy.KeySet // of providers, by the brokers' word
	revision     uint64          // that proves the grant
	entry        string          // the session of an entry
	now          statement.Time
	machines     map[machineKey]*machine
}

// Open verifies what the record says of a grant or entry. If that proves no access, there is a fault and no recording.
func Open(in Input) *Access {
	a := &Access{ID: in.ID, chain: in.Chain, now: in.Now, machines: map[machineKey]*machine{}}
	for _, e := range in.Events {
		if changed, is := e.(*event.ProviderKeysChanged); is {
			a.recordedKeys = append(a.recordedKeys, changed.Set)
		}
	}
	session, host, isEntry := strings.Cut(in.ID, "@")
	if isEntry {
		a.entry, in.Host = session, statement.HostName(host)
	} else if err := a.proveGrant(in.Events); err != nil {
		a.remark(Remark{}.saying(Unapproved, "the signed messages in the audit log do not prove %s: %v", in.ID, err))
		return a
	}
	a.readMachines(in)
	a.readReports(in)
	if isEntry && !a.proveEntry(in.Host) {
		a.remark(Remark{Host: in.Host}.saying(Unapproved, "the audit log has no report of %s signed by %s", in.ID, host))
		return a
	}
	for _, host := range a.hosts(in) {
		a.judgeHost(host, in.Listed)
	}
	slices.SortStableFunc(a.Recordings, func(x, y *Recording) int { return cmp.Compare(x.Began, y.Began) })
	return a
}

func (a *Access) remark(r Remark) { a.Remarks = append(a.Remarks, r) }

// proveGrant proves the grant from its signed statements, and follows its extensions. What GrantOpened says is not used.
func (a *Access) proveGrant(events []event.Event) error {
	dossiers := dossiersIn(events)
	at := slices.IndexFunc(dossiers, func(d broker.Dossier) bool { return string(d.Stem().Grant()) == a.ID })
	if at < 0 {
		return errors.New("its request is missing")
	}
	g, revision, err := a.prove(dossiers[at])
	if err != nil {
		return err
	}
	a.Grant, a.revision, a.Who, a.From, a.Until = &g, revision, string(g.Person), g.From, g.Until
	continued := []broker.GrantID{g.ID}
	for _, d := range dossiers[at+1:] {
		next, _, err := a.prove(d)
		if err == nil && next.Person == g.Person && slices.Contains(continued, next.Extends) {
			continued, a.Until = append(continued, next.ID), max(a.Until, next.Until)
		}
	}
	if g.Extends != "" {
		a.remark(Remark{}.saying(Elsewhere, "%s extends %s: sessions that began earlier are recorded under that grant",
			g.ID, g.Extends))
	}
	return nil
}

func dossiersIn(events []event.Event) (all []broker.Dossier) {
	for _, e := range events {
		switch e := e.(type) {
		case *event.RequestFiled:
			all = append(all, broker.Dossier{Request: e.Proof})
		case *event.DecisionFiled:
			for i := range all {
				if all[i].Stem() == e.Request.Stem() {
					all[i].Decisions = append(all[i].Decisions, e.Proof)
				}
			}
		}
	}
	return all
}

// prove returns the grant under the first revision that proves it, since later ones only narrow it. The brokers' word
// for a provider's keys is enough here: hosts fetch their own before they open a session, and then sign the request's
// hash into each piece.
func (a *Access) prove(d broker.Dossier) (g broker.Grant, revision uint64, err error) {
	request, _, err := broker.OpenStatement[statement.Request](a.chain, d.Request)
	if err != nil {
		return g, 0, err
	}
	var first error
	for revision = request.Policy.Revision; revision <= a.chain.Ref().Revision; revision++ {
		then := a.chain.Until(revision)
		if g, err = broker.Prove(then.WithKeys(a.keysUnder(then.Current())), d); err == nil {
			return g, revision, nil
		}
		if first == nil || broker.KindOf(first) == broker.Unavailable { // a decision names a later revision
			first = err
		}
	}
	return g, 0, first
}

// keysUnder returns the keys of providers that the caller fetched, and those in the record.
func (a *Access) keysUnder(doc *policy.Document) []policy.KeySet {
	sets := slices.Clone(a.recordedKeys)
	for _, issuer := range doc.Issuers {
		sets = append(sets, policy.KeySet{From: issuer.KeySource(), Keys: a.chain.KeysOf(issuer)})
	}
	return sets
}

// proveEntry finds the host's reports of the entry. Of two machines that had the name, the later one counts.
func (a *Access) proveEntry(host statement.HostName) bool {
	for _, m := range a.machinesOf(host) {
		for _, r := range m.reports {
			switch {
			case r.Session == a.entry && r.What == statement.HostEntered:
				var names []string
				for _, custodian := range r.Custodians() {
					names = append(names, custodian.Name)
				}
				a.Who, a.From, a.Until = cmp.Or(strings.Join(names, ", "), string(r.Account)), r.At, 0
				a.revision = r.Policy.Revision
			case r.Session == a.entry && r.What == statement.HostLeft:
				a.Until = r.At
			}
		}
	}
	return a.From != 0
}

// hosts returns the hosts to judge: those that the grant names, and any other that a report or a store names.
func (a *Access) hosts(in Input) []statement.HostName {
	if in.Host != "" {
		return []statement.HostName{in.Host}
	}
	names := slices.Clone(a.Grant.Hosts)
	for _, m := range a.machines {
		if slices.ContainsFunc(m.reports, a.isAbout) {
			names = append(names, m.Name)
		}
	}
	for _, l := range in.Listed {
		names = append(names, l.Host)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// IsRecorded is false if the access is proven, and no policy of its time asked for recordings of it.
func (a *Access) IsRecorded() bool {
	if a.From == 0 {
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
	for revision := a.revision; revision <= last; revision++ {
		doc := a.chain.Until(revision).Current()
		if a.Grant == nil && doc.Recordings != nil || a.Grant != nil && doc.Roles[a.Grant.Role].Record != policy.RecordNone {
			return true
		}
	}
	return false
}

// IsByLabel reports whether the grant names no hosts. Nothing signed says which hosts it had then, so brokers can hide
// all of one without a remark.
func (a *Access) IsByLabel() bool { return a.Grant != nil && len(a.Grant.Hosts) == 0 }

// isAbout reports whether a report is of this grant or entry.
func (a *Access) isAbout(r placed) bool {
	if a.entry != "" {
		return r.Grant == "" && r.Session == a.entry
	}
	return r.Grant == a.ID
}

// isOver reports whether hosts have had time to report the end.
func (a *Access) isOver() bool { return a.Until != 0 && a.now > a.Until.Add(Slack) }
