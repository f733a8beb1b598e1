package reader

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/auditor/eventcheck"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// This file checks the row that is displayed for a grant or session against the signed messages. The check is needed
// because the row is built from unsigned fields, which brokers add to the events.

// checkRow checks the summary that is displayed for a grant or session against the signed messages, and returns the
// discrepancies.
func (g *gathering) checkRow(trust hostverify.Trust, a *summary.Access, proven *accesscheck.Access) (found []verdict.Reason, _ error) {
	if proven.From == 0 { // the access could not be verified, and its own verdict says why
		return nil, nil
	}
	own, causes, err := g.eventsOf(a)
	if err != nil {
		return nil, err
	}

	add := func(state verdict.State, code verdict.Code, format string, args ...any) {
		found = append(found, verdict.Reason{State: state, Code: code, Grant: proven.Proof.Body().ID, From: proven.From,
			Until: proven.Until, Text: fmt.Sprintf(format, args...)})
	}
	eventcheck.Access{Grant: proven.Grant, Own: own, Causes: causes}.Check(trust, func(e event.Event, wrong error) {
		if errors.Is(wrong, eventcheck.ErrOtherBreakglassSession) {
			add(verdict.Incomplete, EventsNotChecked, "event %d does not prove that %s was reviewed: %v", e.Head().Index, a.ID, wrong)
		} else if wrong != nil {
			add(verdict.Failed, LogFailed, "event %d, about %s, failed verification: %v", e.Head().Index, a.ID, wrong)
		}
	})

	if n := countUnlisted(a, own, proven); n > 0 {
		add(verdict.Incomplete, hostverify.ReportsMissing, "hosts signed more reports about %s than are listed: %d more", a.ID, n)
	}
	return found, nil
}

// reportKey is a map key for matching host reports. It is not quite unique: two reports that were sent in the same
// batch can have the same key.
type reportKey struct {
	host     statement.HostName
	sequence uint64
	at       statement.Time
}

// countUnlisted returns how many of the verified host reports about a grant or session would not be displayed. The
// "own" argument lists the events that are displayed.
func countUnlisted(row *summary.Access, own []event.Event, proven *accesscheck.Access) (n int) {
	listed := map[reportKey]bool{}
	for _, e := range own {
		for _, r := range claimedReport(e).Each() {
			listed[reportKey{r.Host, r.Sequence, r.At}] = true
		}
	}

	for _, r := range proven.Reports() {
		// For a break-glass or console session, count only reports from while it was open. Others belong to a different
		// session with the same ID, since a reinstalled host reuses IDs.
		isOwn := proven.Grant != nil || (r.At >= row.From && r.At <= cmp.Or(row.EndedAt, broker.Never))
		if isOwn && r.What != statement.GrantEnded && !listed[reportKey{r.Host, r.Sequence, r.At}] {
			n++
		}
	}
	return n
}

// eventsOf returns the events of a grant or session, and the events that revoked it as a side effect, such as a key
// block. They are the input for eventcheck.Access.
func (g *gathering) eventsOf(a *summary.Access) (own, causes []event.Event, err error) {
	addRequest := func(id broker.GrantID) statement.Proof {
		filed, errRead := g.findRequest(id)
		err = cmp.Or(err, errRead)
		causes = append(causes, filed)
		p, _ := event.ProofOf(filed)
		return p
	}

	for _, index := range a.Events {
		e := g.events[index]
		own = append(own, e)
		if !eventcheck.NeedsCause(e) {
			continue
		}
		cause, errRead := g.findCause(e.Head())
		err = cmp.Or(err, errRead)
		causes = append(causes, cause)
		if ended := summary.SubjectOf(cause).Stem; ended != "" {
			// The cause may be the end of an earlier grant that this grant extends. Call Extends only for its side
			// effect: as it follows the extensions back to that grant, addRequest appends each request to the causes
			// slice.
			eventcheck.Extends(broker.GrantID(a.ID), ended.Grant(), addRequest)
		}
	}
	return own, slices.DeleteFunc(causes, func(e event.Event) bool { return e == nil }), err
}

// findRequest returns the request of a grant; nil if the log has no such grant.
func (g *gathering) findRequest(id broker.GrantID) (event.Event, error) {
	for _, a := range g.known {
		if a.ID == string(id) {
			return g.auditLog.event(a.Events[0])
		}
	}
	found, err := g.auditLog.withQuery(summary.Question{ID: string(id)}).Grants()
	if broker.KindOf(err) == broker.Missing {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return g.auditLog.event(found[0].Events[0])
}

// findCause returns the event with the signed message that caused the given event, or nil if there is none. It searches
// backwards through the events with the same time, because brokers log all effects of a message together.
//
// One key block can end many grants. So results are cached, and the search stops at the first event whose cause is
// already known.
func (x *gatherer) findCause(of event.Header) (event.Event, error) {
	for index := of.Index; index > 0 && x.causes[of.Index] == nil; index-- {
		e, err := x.auditLog.event(index - 1)
		if err != nil || e.Head().At != of.At {
			return nil, err
		}
		if _, isSigned := event.ProofOf(e); !isSigned {
			e = x.causes[index-1]
		}
		x.causes[of.Index] = e
	}
	return x.causes[of.Index], nil
}
