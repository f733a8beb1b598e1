package eventcheck

import (
	"cmp"
	"errors"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// ErrOtherBreakglassSession means that a review is for another break-glass session with the same id. It makes a verdict incomplete
// and not failed, because a reinstalled host reuses session ids.
var ErrOtherBreakglassSession = errors.New("it is the review of another session with the same id")

// Access is the events of one grant or break-glass session.
type Access struct {
	Grant *broker.Grant // the grant that the signed messages prove; nil for a break-glass session
	Own   []event.Event // the events about this grant or session, in order

	// Causes holds the signed events that indirectly revoked the grant (see NeedsCause). It also holds the requests
	// that the Extends function needs to link each cause to this grant.
	Causes []event.Event
	// LacksCauses is set for evidence folders written by releases up to 0.4.0, which did not store Causes. If a grant
	// was revoked indirectly, such as by a key block, Check then cannot verify which user did it.
	LacksCauses bool
}

// Check checks each event in a.Own, and calls the take function with the event and its error, if any.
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

// checkPlace checks that an event is consistent with the events before it.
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
			return ErrOtherBreakglassSession
		}
	case *event.GrantOpened:
		return c.checkOnce("opened")
	case *event.GrantLapsed, *event.GrantReturned, *event.GrantRevoked:
		return c.checkEnd(e)
	}
	return nil
}

// checkEnd checks that a grant ends only once. If the event says that a user revoked the grant indirectly, it also
// looks for that user's signed message. A grant can also end without a user: by expiry, a policy revision or an alert.
// Only a full replay of the log can check those causes.
func (c *accessChecker) checkEnd(e event.Event) error {
	if c.Grant == nil || !c.seen["opened"] {
		return errOutOfPlace
	}
	if err := c.checkOnce("ended"); err != nil {
		return err
	}
	if !NeedsCause(e) || c.LacksCauses {
		return nil
	}

	user := summary.SubjectOf(e).By
	for _, cause := range c.Causes {
		p, _ := event.ProofOf(cause)
		body, err := c.open(p, c.mayCauseEnd)
		if err == nil && body.Header().Person == user && cause.Head().At == e.Head().At && isFresh(body, e) {
			return nil
		}
	}
	return fmt.Errorf("it says that %s revoked the grant, but follows no message of theirs that could have", user)
}

// NeedsCause reports whether an event is a revocation that names a user, but has no signed message of its own.
func NeedsCause(e event.Event) bool {
	revoked, is := e.(*event.GrantRevoked)
	return is && revoked.Proof == nil && revoked.Person != ""
}

// mayCauseEnd reports whether a signed message can revoke the grant as a side effect. Examples are a key block, a
// restore, and the end of a grant that this grant extends.
func (c *accessChecker) mayCauseEnd(doc *policy.Document, by fsm.Signer, body statement.Body) bool {
	switch b := body.(type) {
	case statement.End:
		return c.about.allows(doc, by, b) && Extends(c.Grant.ID, broker.GrantID(b.Grant), c.requestOf)
	case statement.Block:
		return !b.Lift && broker.CheckMayBlock(doc, b) == nil
	case statement.SubjectBlock:
		return !b.Lift && (doc.Operator(by.Person) || doc.Steward(by.Person) || doc.Blocker(by.Person))
	case statement.Restore:
		return doc.Operator(by.Person)
	}
	return false
}

// requestOf finds a grant's request in Causes. It need not check the signature, because a grant's ID is the hash of its
// request.
func (a Access) requestOf(id broker.GrantID) statement.Proof {
	for _, e := range a.Causes {
		if p, _ := event.ProofOf(e); broker.StemOf(p.Hash()) == id.Stem() {
			return p
		}
	}
	return statement.Proof{}
}

// Extends reports whether a grant extends another, directly or not. requestOf returns the zero Proof for an unknown grant.
func Extends(id, base broker.GrantID, requestOf func(broker.GrantID) statement.Proof) bool {
	seen := map[broker.GrantID]bool{} // guards against cycles, since a broker may return any request
	for id != "" && !seen[id] {
		seen[id] = true
		id = broker.GrantID(summary.Body[statement.Request](requestOf(id)).Extends)
		if id == base {
			return base != ""
		}
	}
	return false
}
