package eventcheck

import (
	"cmp"
	"errors"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// ErrOtherBreakglassSession means that a review is for a different break-glass session with the same ID. That can
// happen innocently, because a reinstalled host reuses session IDs. So the verdict is "incomplete" instead of "failed".
var ErrOtherBreakglassSession = errors.New("it is the review of another session with the same id")

// Access holds the audit log events of one grant or break-glass session, so that they can be checked together.
type Access struct {
	Grant *broker.Grant // the grant that the signed messages prove; nil for a break-glass session
	Own   []event.Event // the events about this grant or session, in order

	// Causes holds the signed events that revoked the grant as a side effect, such as a key block (see NeedsCause). If
	// the cause is the end of an earlier grant that this grant extends, Causes also holds the requests that link the
	// two grants.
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

// checkEnd checks an event that ends a grant. A grant may end only once. If the event says that a user's action, such
// as a key block, revoked the grant, then c.Causes must have that user's signed message.
//
// If the grant was ended by expiry, a policy revision or an alert, the cause is not checked, because that takes a full
// replay of the log.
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

// NeedsCause reports whether an event revokes a grant as a side effect of another action by a user, such as a key
// block. Such an event names the user, but their signed message is in another event.
func NeedsCause(e event.Event) bool {
	revoked, is := e.(*event.GrantRevoked)
	return is && revoked.Proof == nil && revoked.Person != ""
}

// mayCauseEnd reports whether a signed message can revoke c.Grant as a side effect. A key block or a restore can. So
// can a message that ends an earlier grant, if c.Grant is an extension of that grant.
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
