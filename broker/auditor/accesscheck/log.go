package accesscheck

import (
	"errors"
	"reflect"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Log holds audit log events whose signatures have been checked once, so that many grants and break-glass sessions can
// be opened from them.
type Log struct {
	trust      hostverify.Trust
	fleet      *hostverify.Fleet
	in         Input
	dossiers   map[broker.GrantID]broker.Dossier
	opened     map[broker.GrantID]*event.GrantOpened
	extensions map[broker.GrantID][]broker.GrantID // the requests that claim to extend each grant; unverified
	forgeries  []forgery
}

// forgery is an enrolment or a report that failed verification.
type forgery struct {
	Remark
	report *statement.Report // the unverified content; nil for an enrolment
}

// NewLog verifies the audit log events in in.Events. It ignores in.ID and in.Listed, which the caller passes to
// Log.Open instead.
func NewLog(in Input) *Log {
	l := &Log{trust: hostverify.Trust{Chain: in.Chain, LoggedUnder: in.LoggedUnder}, in: in,
		dossiers: map[broker.GrantID]broker.Dossier{}, opened: map[broker.GrantID]*event.GrantOpened{},
		extensions: map[broker.GrantID][]broker.GrantID{}}

	removals := slices.Clone(in.Removals)
	for _, e := range in.Events {
		switch e := e.(type) {
		case *event.ProviderKeysChanged:
			l.trust.LoggedKeys = append(l.trust.LoggedKeys, e.Set)
		case *event.HostRemoved:
			removals = append(removals, e.Proof)
		case *event.RequestFiled:
			l.addRequest(e.Proof)
		case *event.DecisionFiled:
			if d, isFiled := l.dossiers[e.Request.Stem().Grant()]; isFiled && !slices.ContainsFunc(d.Decisions, isCopyOf(e.Proof)) {
				d.Decisions = append(d.Decisions, e.Proof)
				l.dossiers[e.Request.Stem().Grant()] = d
			}
		case *event.GrantOpened:
			l.opened[e.Grant.ID] = e
		}
	}

	l.fleet = hostverify.NewFleet(l.trust, in.Known, in.AllHosts)
	for _, p := range removals {
		l.fleet.AddRemoval(p)
	}
	for _, e := range in.Events {
		switch e := e.(type) {
		case *event.HostEnrolled:
			l.addEnrolment(e.Header, e.Host, e.Proof)
		case *event.HostRenewed:
			l.addEnrolment(e.Header, e.Host, e.Proof)
		case *event.HostDropped:
			l.fleet.AddDrop(e.Host, e.Identity, e.At)
		}
	}

	isNeeded := func(e event.Event) bool {
		reported, isReport := e.(*event.HostReported)
		return isReport && (in.Host == "" || reported.Host == in.Host)
	}
	for e := range event.VerifyAhead(slices.Values(in.Events), isNeeded) {
		if isNeeded(e) {
			l.addReport(e.(*event.HostReported))
		}
	}
	return l
}

// Trust returns the policy history, together with the identity provider keys found in the events.
func (l *Log) Trust() hostverify.Trust { return l.trust }

// VerifyReport verifies a host's signed report that is not among l's events. It takes the host's key from the
// enrolments in l.
func (l *Log) VerifyReport(p statement.Proof) (hostverify.Report, error) {
	return l.fleet.VerifyReport(p)
}

func isCopyOf(p statement.Proof) func(statement.Proof) bool {
	return func(other statement.Proof) bool { return reflect.DeepEqual(p, other) }
}

func (l *Log) addRequest(p statement.Proof) {
	id := broker.StemOf(p.Hash()).Grant()
	if _, isFiled := l.dossiers[id]; isFiled {
		return
	}
	l.dossiers[id] = broker.Dossier{Request: p}
	var claimed statement.Request
	if statement.DecodeStrict(p.Payload, &claimed) == nil && claimed.Extends != "" {
		extended := broker.GrantID(claimed.Extends)
		l.extensions[extended] = append(l.extensions[extended], id)
	}
}

func (l *Log) addEnrolment(e event.Header, host statement.HostName, p statement.Proof) {
	if err := l.fleet.AddEnrolment(p); err != nil {
		l.forgeries = append(l.forgeries, forgery{Remark: Remark{Host: host, From: e.At}.withText(Forged,
			"the enrolment of %s in event %d is forged: %v", host, e.Index, err)})
	}
}

func (l *Log) addReport(e *event.HostReported) {
	if err := l.fleet.AddReport(e.Proof); err != nil {
		claimed := summary.Body[statement.Report](e.Proof)
		l.forgeries = append(l.forgeries, forgery{Remark{Host: e.Host, Session: claimed.Session, From: e.At}.withText(Forged,
			"the report %q of %s in event %d is forged: %v", claimed.What, e.Host, e.Index, err), &claimed})
	}
}

// remarkOnForgeries adds a remark for each forged message that concerns this grant or break-glass session. That is a report
// about the access itself, or the enrolment of a host that the access may cover. Other forged reports get no remark,
// but may still show up as missing reports.
func (l *Log) remarkOnForgeries(a *Access) {
	for _, f := range l.forgeries {
		if (f.report != nil && a.isAbout(placed{Report: *f.report})) ||
			(f.report == nil && (a.IsByLabel() || slices.Contains(a.hosts, f.Host))) {
			a.remark(f.Remark)
		}
	}
}

// proveGrant verifies the signed request and approvals of the grant a.ID, and those of any requests that extended the
// grant.
func (l *Log) proveGrant(a *Access) error {
	id := broker.GrantID(a.ID)
	d, isFiled := l.dossiers[id]
	if !isFiled {
		return errors.New("its request is missing")
	}

	proof, err := hostverify.ProveGrant(l.trust, d)
	if err != nil {
		return err
	}
	a.revision = proof.Chain().Ref().Revision
	if opened := l.opened[id]; opened != nil {
		if asOpened, err := proof.AsOpened(opened.Grant); err == nil {
			proof = asOpened
		} else {
			a.remark(Remark{}.withText(Unapproved, "the signed request and approvals do not prove %s as brokers opened it: %v", id, err))
		}
	}

	for waiting := slices.Clone(l.extensions[id]); len(waiting) > 0; waiting = waiting[1:] {
		next, err := hostverify.ProveGrant(l.trust, l.dossiers[waiting[0]])
		if err == nil {
			proof = proof.ExtendedBy(next)
			waiting = append(waiting, l.extensions[waiting[0]]...)
		} else if l.opened[waiting[0]] != nil {
			a.remark(Remark{}.withText(Unapproved, "the signed messages in the audit log do not prove the extension %s: %v",
				waiting[0], err))
		}
	}

	if last, isKnown := l.in.LastRevisions[a.ID]; isKnown {
		proof = proof.UpTo(last)
	}
	g := proof.Body()
	a.Grant = &g
	a.Proof = proof
	a.Who = string(g.Person)
	if g.Extends != "" {
		a.remark(Remark{}.withText(Elsewhere, "%s extends %s: sessions that began earlier are recorded under that grant",
			g.ID, g.Extends))
	}
	return nil
}
