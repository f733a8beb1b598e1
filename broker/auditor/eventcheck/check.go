package eventcheck

import (
	"cmp"
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

var (
	errNotAsSigned = errors.New("it contradicts its signed message")
	errOutOfPlace  = errors.New("it repeats an earlier event, or is out of order")
)

// Subject is the request, grant or break-glass session that an event is about. It decides who may sign the event.
type Subject struct {
	Holder     fsm.Signer
	Role       statement.RoleName // empty if the request was not read
	Custodians []statement.Person
}

// Checker checks events in the order of the audit log.
type Checker struct {
	trust    hostverify.Trust
	seen     map[any]bool                       // detects duplicates of signed messages, and of steps such as "opened" and "ended"
	reports  map[statement.Key]statement.Report // the last report signed by each host key
	previous event.Event
}

// New returns a Checker that has seen no event.
func New(trust hostverify.Trust) *Checker {
	return &Checker{trust: trust, seen: map[any]bool{}, reports: map[statement.Key]statement.Report{}}
}

// Check checks that the next event agrees with the signed message in it. Events without a signed message pass, with one
// exception: a RequestDenied event must come directly after the signed decision to deny.
func (c *Checker) Check(ev event.Event, about Subject) error {
	decided, _ := c.previous.(*event.DecisionFiled)
	c.previous = ev

	var session statement.Hash // one message can review many sessions
	switch e := ev.(type) {
	case *event.HostReported:
		return c.checkReport(e)
	case *event.RequestDenied:
		return asSigned(decided != nil && decided.Verdict == statement.Deny && summary.SubjectOf(decided) == summary.SubjectOf(e))
	case *event.EntryReviewed:
		session = e.Report
	case *event.StatementRefused, *event.HostEnrolled, *event.HostRenewed:
		return nil
	}

	p, isSigned := event.ProofOf(ev)
	if !isSigned || event.HasPolicy(ev) {
		return nil
	}
	body, err := c.open(p, about.allows)
	if err != nil {
		return err
	}
	return cmp.Or(asSigned(matches(ev, body) && !about.hidesOwnReview(ev)), c.checkOnce([2]statement.Hash{p.Hash(), session}))
}

// open verifies that the user whom a message names signed it, and was allowed to.
func (c *Checker) open(p statement.Proof, allows func(*policy.Document, fsm.Signer, statement.Body) bool) (statement.Body, error) {
	o, err := statement.Open(p)
	if err != nil {
		return nil, err
	}
	_, err = c.trust.VerifyPerson(o, func(doc *policy.Document, signIn *policy.SignIn) bool {
		by := o.Body.Header().Person
		return allows(doc.AssumingWindows(by), fsm.Signer{Person: by, SignIn: signIn}, o.Body)
	})
	return o.Body, err
}

// allows reports whether a user may sign this message about the request, grant or session. Some kinds of message can be
// checked only by replaying the whole log, and for those it returns true.
func (s Subject) allows(doc *policy.Document, by fsm.Signer, body statement.Body) bool {
	isHolder := s.Role == "" || by.Owns(s.Holder)
	mayRevoke := s.Role == "" || broker.MayRevoke(doc, by.Person, s.Role)

	switch b := body.(type) {
	case statement.Decision:
		return mayRevoke // check the right to revoke, which every approver has
	case statement.Certificate:
		return isHolder
	case statement.End:
		if b.How == statement.Revoke {
			return mayRevoke
		}
		return isHolder
	case statement.Review:
		if b.Entry.IsZero() {
			// Accept both the role's usual reviewers and, if the role has on_alert actions, auditors. After some
			// alerts, such as fast_approval, only auditors may review the grant. But only a full replay of the log
			// could tell which alert was raised.
			usual := broker.Review{Person: s.Holder.Person, Role: s.Role}
			forAuditors := broker.Review{Person: s.Holder.Person, Role: s.Role, Alert: policy.FastApproval}
			return fsm.MayReview(doc, usual, by.Person) || (len(doc.Roles[s.Role].OnAlert) > 0 && fsm.MayReview(doc, forAuditors, by.Person))
		}

		var session fsm.BreakglassSession
		for _, custodian := range s.Custodians {
			session.Custodians = append(session.Custodians, string(custodian))
		}
		return fsm.MayReviewBreakglass(doc, session, by.Person)
	case statement.Attestation:
		return doc.ReviewsEligibility(by.Person, b.Role) && !(b.Keep && slices.Contains(b.People, by.Person))
	}
	return true
}

// hidesOwnReview reports whether an event is a user's review of their own grant or session, but lacks the Own flag that
// must mark such reviews.
func (s Subject) hidesOwnReview(ev event.Event) bool {
	switch e := ev.(type) {
	case *event.GrantReviewed:
		return !e.Own && e.Person == s.Holder.Person
	case *event.EntryReviewed:
		return !e.Own && slices.Contains(s.Custodians, e.Person)
	}
	return false
}

// matches reports whether an event's unsigned fields, such as the user and the role, agree with the signed message in
// the event.
func matches(ev event.Event, body statement.Body) bool {
	isSigner := summary.SubjectOf(ev).By == body.Header().Person
	review, _ := body.(statement.Review)
	end, _ := body.(statement.End)
	isEnd := func(how statement.How, id string) bool {
		return isSigner && end.How == how && cmp.Or(end.Grant, end.Request) == id && isFresh(body, ev)
	}

	switch e := ev.(type) {
	case *event.RequestFiled:
		r, is := body.(statement.Request)
		return is && isSigner && r.Role == e.Role && broker.StemOf(e.Proof.Hash()) == e.Request.Stem()
	case *event.DecisionFiled:
		d, is := body.(statement.Decision)
		return is && isSigner && d.Verdict == e.Verdict && broker.StemOf(d.Request) == e.Request.Stem()
	case *event.CertificateIssued:
		c, is := body.(statement.Certificate)
		return is && c.Key == e.Key && c.Grant == string(e.Grant)
	case *event.RequestWithdrawn:
		return isEnd(statement.Withdraw, string(e.Request))
	case *event.GrantReturned:
		return isEnd(statement.Return, string(e.Grant))
	case *event.GrantRevoked:
		return isEnd(statement.Revoke, string(e.Grant)) && end.Reason == e.Why.String()
	case *event.GrantReviewed:
		return isSigner && review.Grant != "" && review.Grant == string(e.Grant)
	case *event.EntryReviewed:
		return isSigner && !review.Entry.IsZero()
	case *event.EligibilityReviewed:
		return isSigner && body.Header().Kind == statement.KindAttestation && isFresh(body, ev)
	}
	return isSigner
}

// isFresh reports whether a message's creation time is close enough to the event's time for brokers to have accepted
// the message then.
func isFresh(body statement.Body, e event.Event) bool {
	age := e.Head().At.Sub(body.Header().Created)
	return age >= -broker.MaxAhead && age <= fsm.MaxAge
}

// checkReport refuses a host report that is a duplicate, is older than that machine's previous one, or names another
// host.
func (c *Checker) checkReport(e *event.HostReported) error {
	r, signed, err := statement.OpenAs[statement.Report](e.Proof)
	if err != nil {
		return err
	}
	identity := signed.Signers[0].Key
	last := c.reports[identity]
	c.reports[identity] = r
	if r.Sequence <= last.Sequence && r.Created <= last.Created {
		return errOutOfPlace
	}
	return asSigned(r.Host == e.Host)
}

func (c *Checker) checkOnce(what any) error {
	if c.seen[what] {
		return errOutOfPlace
	}
	c.seen[what] = true
	return nil
}

func asSigned(is bool) error {
	if !is {
		return errNotAsSigned
	}
	return nil
}
