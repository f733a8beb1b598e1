package reader

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/recording/verify"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// This file compares what the row of a grant or session shows with what signatures prove. The row is made from fields
// that brokers write beside the signed messages.

// rowChecker checks the rows of one gathering.
type rowChecker struct {
	*gathering
	trust  hostverify.Trust
	causes map[uint64]event.Event // see findCause
}

// rowCheck is the check of one row.
type rowCheck struct {
	*rowChecker
	row    *summary.Access
	grant  *broker.Grant // nil for a session
	listed map[reportKey]bool
	order  reportOrder
	once   map[string]bool // what can happen only once, and has
}

// reportKey tells a host's reports apart, except for some within one batch.
type reportKey struct {
	host     statement.HostName
	sequence uint64
	at       statement.Time
}

var (
	errNotAsSigned = errors.New("it contradicts its signed message")
	errOutOfPlace  = errors.New("it repeats an earlier event, or is out of order")
	errOtherEntry  = errors.New("it is the review of another session with the same id")
)

// check returns what is wrong with a row.
func (x *rowChecker) check(a *summary.Access, proven *verify.Access) (found []verdict.Reason, _ error) {
	if proven.From == 0 { // its own verdict says why
		return nil, nil
	}
	c := rowCheck{x, a, proven.Grant, map[reportKey]bool{}, reportOrder{}, map[string]bool{}}
	add := func(state verdict.State, code verdict.Code, format string, args ...any) {
		found = append(found, verdict.Reason{State: state, Code: code, Grant: cmp.Or(c.grant, &broker.Grant{}).ID, From: proven.From,
			Until: proven.Until, Text: fmt.Sprintf(format, args...)})
	}
	for _, index := range a.Events {
		if revoked, is := x.events[index].(*event.GrantRevoked); is && revoked.Proof == nil && revoked.Person != "" {
			if err := x.findCause(revoked); err != nil {
				return nil, err
			}
		}
		if err := c.checkEvent(x.events[index]); errors.Is(err, errOtherEntry) {
			add(verdict.Incomplete, EventsNotChecked, "event %d does not prove that %s was reviewed: %v", index, a.ID, err)
		} else if err != nil {
			add(verdict.Failed, LogFailed, "event %d, about %s, failed verification: %v", index, a.ID, err)
		}
	}
	if n := c.countUnlisted(proven); n > 0 {
		add(verdict.Incomplete, hostverify.ReportsMissing, "hosts signed more reports about %s than are listed: %d more", a.ID, n)
	}
	return found, nil
}

// checkEvent leaves out the signatures that package verify checks: those of requests, decisions and reports.
func (c rowCheck) checkEvent(ev event.Event) error {
	if reported, is := ev.(*event.HostReported); is {
		return c.checkReport(reported)
	}
	if reviewed, is := ev.(*event.EntryReviewed); is {
		return c.checkEntryReview(reviewed)
	}
	if c.grant == nil {
		return nil
	}
	switch e := ev.(type) {
	case *event.RequestFiled:
		return asSigned(e.Proof.Hash() == c.grant.Request && e.Person == c.grant.Person && e.Role == c.grant.Role)
	case *event.DecisionFiled:
		d := summary.Body[statement.Decision](e.Proof)
		return cmp.Or(asSigned(d.Person == e.Person && d.Verdict == e.Verdict), c.checkOnce(e.Proof.Hash().String()))
	case *event.GrantOpened:
		return c.checkOnce("opened")
	case *event.GrantLapsed:
		return c.checkOnce("ended")
	case *event.GrantReturned:
		_, err := c.checkEnd(e.Proof, statement.Return, e.Person, e.At)
		return cmp.Or(err, c.checkOnce("ended"))
	case *event.GrantRevoked:
		return cmp.Or(c.checkRevocation(e), c.checkOnce("ended"))
	case *event.GrantReviewed:
		r, err := hostverify.VerifyPerson[statement.Review](c.trust, e.Proof, mayReview(c.grant.Person, c.grant.Role))
		return cmp.Or(err, asSigned(r.Person == e.Person && r.Grant == c.row.ID), c.checkOnce(e.Proof.Hash().String()))
	}
	return nil
}

func asSigned(is bool) error {
	if !is {
		return errNotAsSigned
	}
	return nil
}

func (c rowCheck) checkOnce(what string) error {
	if c.once[what] {
		return errOutOfPlace
	}
	c.once[what] = true
	return nil
}

func (c rowCheck) checkReport(e *event.HostReported) error {
	r := claimedReport(e)
	for _, one := range r.Each() {
		c.listed[reportKey{one.Host, one.Sequence, one.At}] = true
	}
	return cmp.Or(asSigned(r.Host == e.Host), c.order.check(r), c.checkOnce(e.Proof.Hash().String()))
}

// reportOrder is the last report under each host's name.
type reportOrder map[statement.HostName]statement.Report

// check refuses a report that was signed before the last one, or is the same. Another machine of that name has numbers of
// its own, so the times must say so too.
func (o reportOrder) check(r statement.Report) error {
	last := o[r.Host]
	if o[r.Host] = r; r.Sequence <= last.Sequence && r.Created <= last.Created {
		return errOutOfPlace
	}
	return nil
}

// countUnlisted counts the reports that the row should have been made from, and was not.
func (c rowCheck) countUnlisted(proven *verify.Access) (n int) {
	from, until := statement.Time(0), statement.Time(math.MaxInt64)
	if c.grant == nil { // a host that was installed again uses the id again
		from, until = c.row.From, cmp.Or(c.row.EndedAt, until)
	}
	for _, r := range proven.Reports() {
		if r.What != statement.GrantEnded && r.At >= from && r.At <= until && !c.listed[reportKey{r.Host, r.Sequence, r.At}] {
			n++
		}
	}
	return n
}

// checkEnd checks a return or a revocation that a user signed. Brokers accept a message only while it is fresh.
func (c rowCheck) checkEnd(p statement.Proof, how statement.How, person statement.Person, at statement.Time) (statement.End, error) {
	end, err := hostverify.VerifyPerson[statement.End](c.trust, p, func(doc *policy.Document, by statement.Person, signIn *policy.SignIn) bool {
		if how == statement.Return {
			return fsm.Signer{Person: by, SignIn: signIn}.Owns(fsm.Signer{Person: c.grant.Person, SignIn: c.grant.SignIn})
		}
		return broker.MayRevoke(doc, by, c.grant.Role)
	})
	return end, cmp.Or(err, asSigned(end.Grant == c.row.ID && end.How == how && end.Person == person && isFresh(end.Head, at)))
}

func mayReview(holder statement.Person, role statement.RoleName) hostverify.Permission {
	return func(doc *policy.Document, by statement.Person, _ *policy.SignIn) bool {
		return fsm.MayReview(doc.AssumingWindows(by), broker.Review{Person: holder, Role: role}, by)
	}
}

func mayReviewEntry(custodians []statement.Person) hostverify.Permission {
	return func(doc *policy.Document, by statement.Person, _ *policy.SignIn) bool {
		isReviewer := func(custodian statement.Person) bool { return doc.MayBeSameUser(by, custodian) }
		return fsm.MayReviewEntry(doc.AssumingWindows(by), fsm.Entry{}, by) && !slices.ContainsFunc(custodians, isReviewer)
	}
}

// anyone is for a message of which only the signature matters.
func anyone(*policy.Document, statement.Person, *policy.SignIn) bool { return true }

func isFresh(signed statement.Head, logged statement.Time) bool {
	return signed.Created <= logged.Add(broker.MaxAhead) && logged <= signed.Created.Add(fsm.MaxAge)
}

// checkRevocation checks the signature of the user whom a revocation names. One that names nobody follows from a policy
// revision or an alert, and only a replay can check it.
func (c rowCheck) checkRevocation(e *event.GrantRevoked) error {
	if e.Proof != nil {
		end, err := c.checkEnd(*e.Proof, statement.Revoke, e.Person, e.At)
		return cmp.Or(err, asSigned(end.Reason == e.Why.String()))
	}
	if e.Person == "" {
		return nil
	}
	cause, isCause := c.causes[e.Index], false
	switch cause.(type) {
	case *event.GrantReturned, *event.GrantRevoked:
		isCause = c.grant.Extends != ""
	case *event.KeysBlocked, *event.SubjectBlocked, *event.EpochBegun:
		isCause = true
	}
	if !isCause {
		return fmt.Errorf("it says that %s revoked the grant, but follows no message of theirs that could have", e.Person)
	}
	p, _ := event.ProofOf(cause)
	body, err := hostverify.VerifyPersonAnyKind(c.trust, p, anyone)
	if err != nil {
		return err
	}
	return asSigned(body.Header().Person == e.Person && isFresh(body.Header(), e.At))
}

// findCause reads back to the signed message that a revocation follows from, and notes it in causes; nil if there is
// none. Brokers log all that follows from one message together. A block can end many grants, so each event is read once.
func (x *rowChecker) findCause(revoked *event.GrantRevoked) error {
	index := revoked.Index
	cause, isKnown := x.causes[index]
	for !isKnown && index > 0 {
		index--
		e, err := x.record.event(index)
		if err != nil {
			return err
		}
		if e.Head().At != revoked.At {
			index++
			break
		}
		if cause, isKnown = x.causes[index]; !isKnown {
			if _, isKnown = event.ProofOf(e); isKnown {
				cause = e
			}
		}
	}
	for ; index <= revoked.Index; index++ {
		x.causes[index] = cause
	}
	return nil
}

func (c rowCheck) checkEntryReview(e *event.EntryReviewed) error {
	r, err := hostverify.VerifyPerson[statement.Review](c.trust, e.Proof, mayReviewEntry(c.row.Custodians))
	if err = cmp.Or(err, asSigned(r.Person == e.Person && !r.Entry.IsZero())); err != nil {
		return err
	}
	entered, _ := event.ProofOf(c.events[c.row.Events[0]])
	if r.Entry != entered.Hash() && (r.Span == nil || !r.Span.Has(c.row.Events[0])) {
		return errOtherEntry
	}
	return c.checkOnce(e.Proof.Hash().String())
}
