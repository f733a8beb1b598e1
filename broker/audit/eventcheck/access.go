package eventcheck

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// ErrOtherEntry leaves a verdict incomplete instead of failing it: a host that was installed again uses its ids again.
var ErrOtherEntry = errors.New("it is the review of another session with the same id")

// Access is the events of one grant or break-glass session.
type Access struct {
	Grant *broker.Grant // as its signed messages prove it; nil for a session
	Own   []event.Event // in order

	// Causes has, for each event that NeedsCause, the signed event that it follows from and the requests that Connected
	// asks for.
	Causes []event.Event
	// LacksCauses is for evidence folders up to 0.4.0, which have none. Nothing then proves who revoked such a grant.
	LacksCauses bool
}

// Check calls take with each of the access's own events, and what is wrong with it, if anything.
func (a Access) Check(trust hostverify.Trust, take func(event.Event, error)) {
	c := accessChecker{Checker: New(trust), Access: a}
	if g := a.Grant; g != nil {
		c.about = Subject{Holder: fsm.Signer{Person: g.Person, SignIn: g.SignIn}, Role: g.Role}
	}
	for _, e := range a.Own {
		wrong := c.Checker.Check(e, c.about)
		misplaced := c.checkPlace(e)
		take(e, cmp.Or(wrong, misplaced))
	}
}

type accessChecker struct {
	*Checker
	Access
	about   Subject
	entered event.HostReported // the report that began the session
}

// checkPlace checks that an event fits those before it.
func (c *accessChecker) checkPlace(ev event.Event) error {
	switch e := ev.(type) {
	case *event.HostReported:
		if c.Grant == nil && summary.Of(e).BeginsThread() {
			c.entered = *e
			c.about.Custodians = summary.Of(e).Custodians
		}
		return c.checkOnce(e.Proof.Hash())
	case *event.EntryReviewed:
		r := summary.Body[statement.Review](e.Proof)
		if r.Entry != c.entered.Proof.Hash() && (r.Span == nil || !r.Span.Has(c.entered.Index)) {
			return ErrOtherEntry
		}
	case *event.GrantOpened:
		return c.checkOnce("opened")
	case *event.GrantLapsed, *event.GrantReturned, *event.GrantRevoked:
		return c.checkEnd(e)
	}
	return nil
}

// checkEnd lets a user end a grant that is already over, because connected grants may still run. An end that names no
// user follows from the time, a policy revision or an alert, and only a replay can check its cause.
func (c *accessChecker) checkEnd(e event.Event) error {
	if c.Grant == nil || !c.seen["opened"] {
		return errOutOfPlace
	}
	user := summary.SubjectOf(e).By
	if user == "" {
		return c.checkOnce("ended")
	}
	if e.Head().At < c.Grant.Until { // otherwise brokers may still log its expiry
		c.seen["ended"] = true
	}
	if !NeedsCause(e) || c.LacksCauses {
		return nil
	}
	for _, cause := range c.Causes {
		p, _ := event.ProofOf(cause)
		body, err := c.open(p, c.mayCauseEnd)
		if err == nil && body.Header().Person == user && cause.Head().At == e.Head().At && isFresh(body, e) {
			return c.checkOnce(p.Hash())
		}
	}
	return fmt.Errorf("it says that %s revoked the grant, but follows no message of theirs that could have", user)
}

// NeedsCause reports whether an event is a revocation that names a user, but has no signed message of its own.
func NeedsCause(e event.Event) bool {
	revoked, is := e.(*event.GrantRevoked)
	return is && revoked.Proof == nil && revoked.Person != ""
}

// mayCauseEnd reports whether a user's message about something else can revoke the grant.
func (c *accessChecker) mayCauseEnd(doc *policy.Document, by fsm.Signer, body statement.Body) bool {
	switch b := body.(type) {
	case statement.End:
		// The holder may have requested one grant through SSO, and extended it with a listed key.
		isAllowed := c.about.allows(doc, by, b) || (b.How == statement.Return && c.about.Holder.Owns(by))
		return isAllowed && Connected(c.Grant.ID, broker.GrantID(b.Grant), c.requestOf)
	case statement.Block:
		return !b.Lift && broker.CheckMayBlock(doc, b) == nil
	case statement.SubjectBlock:
		return !b.Lift && (doc.Operator(by.Person) || doc.Steward(by.Person) || doc.Blocker(by.Person))
	case statement.Restore:
		return doc.Operator(by.Person)
	}
	return false
}

// requestOf needs to check no signature, because a grant's ID is the hash of its request.
func (a Access) requestOf(id broker.GrantID) statement.Proof {
	for _, e := range a.Causes {
		if p, _ := event.ProofOf(e); broker.StemOf(p.Hash()) == id.Stem() {
			return p
		}
	}
	return statement.Proof{}
}

// Connected reports whether one of two grants extends the other, directly or not, or both extend the same grant. It
// follows both in turn, so that it rarely asks for an old request. requestOf returns the zero Proof for an unknown one.
func Connected(a, b broker.GrantID, requestOf func(broker.GrantID) statement.Proof) bool {
	ids := []broker.GrantID{a, b}
	for i := 0; i < len(ids); i++ {
		extended := broker.GrantID(summary.Body[statement.Request](requestOf(ids[i])).Extends)
		if extended == "" {
			continue
		}
		if slices.Contains(ids, extended) {
			return a != b
		}
		ids = append(ids, extended)
	}
	return false
}
