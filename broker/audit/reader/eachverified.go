package reader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/event"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/recording/verify"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// EachVerified is Each for a caller who counts the rows of a period. It also verifies the signed events that Answer may
// not, because they need no grant in the period: hosts' reports, denials and reviews. The verdict names the first that
// fails. Whether any are missing is for Answer to say.
func (s *Selection) EachVerified(ctx context.Context, take func(event.Event, summary.Event) error) (verdict.Verdict, error) {
	c, err := s.newEventChecker(ctx)
	if errors.Is(err, ErrNeedsArchive) {
		s.logs.incomplete(EventsNotChecked, "", "the hosts' reports were not checked: %v", err)
		return s.logs.Verdict(), s.Each(take)
	} else if err != nil {
		return verdict.Verdict{}, err
	}
	found := verdict.Of()
	err = s.Each(func(e event.Event, row summary.Event) error {
		if e != c.previous && found.State == verdict.Verified { // the rows of a batch share their event
			if wrong := c.check(e, row); wrong != nil {
				found = failure("", fmt.Errorf("event %d failed verification: %w", row.Index, wrong))
			}
			c.previous = e
		}
		return take(e, row)
	})
	return found, err
}

// eventChecker verifies events one by one, in order.
type eventChecker struct {
	hosts    *verify.Log // has every enrolment, and no report
	order    reportOrder
	previous event.Event
	seen     map[statement.Hash]bool // users' messages
}

func (s *Selection) newEventChecker(ctx context.Context) (*eventChecker, error) {
	x, err := s.newGatherer(ctx)
	if err == nil {
		err = x.members.readAll()
	}
	if err != nil {
		return nil, err
	}
	in := x.shared
	for _, host := range slices.Sorted(maps.Keys(x.members.events)) {
		in.Events = append(in.Events, x.members.events[host]...)
	}
	return &eventChecker{hosts: verify.NewLog(in), order: reportOrder{}, seen: map[statement.Hash]bool{}}, nil
}

func (c *eventChecker) check(ev event.Event, row summary.Event) error {
	switch e := ev.(type) {
	case *event.HostReported:
		r, err := c.hosts.VerifyReport(e.Proof)
		return cmp.Or(err, asSigned(r.Body().Host == e.Host), c.order.check(r.Body()))
	case *event.RequestDenied:
		decided, is := c.previous.(*event.DecisionFiled)
		if !is {
			return errors.New("no signed denial precedes it")
		}
		d, err := hostverify.VerifyPerson[statement.Decision](c.hosts.Trust(), decided.Proof, anyone)
		return cmp.Or(err, asSigned(d.Verdict == statement.Deny && d.Person == e.Person && broker.StemOf(d.Request) == e.Request.Stem()),
			c.checkOnce(decided.Proof))
	case *event.GrantReviewed:
		r, err := hostverify.VerifyPerson[statement.Review](c.hosts.Trust(), e.Proof, mayReview(row.Person, row.Role))
		return cmp.Or(err, asSigned(r.Person == e.Person && r.Grant == string(e.Grant)), c.checkOnce(e.Proof))
	case *event.EntryReviewed: // one message can review many sessions
		r, err := hostverify.VerifyPerson[statement.Review](c.hosts.Trust(), e.Proof, mayReviewEntry(row.Custodians))
		return cmp.Or(err, asSigned(r.Person == e.Person && !r.Entry.IsZero()))
	case *event.EligibilityReviewed:
		role := summary.Body[statement.Attestation](e.Proof).Role
		a, err := hostverify.VerifyPerson[statement.Attestation](c.hosts.Trust(), e.Proof,
			func(doc *policy.Document, by statement.Person, _ *policy.SignIn) bool {
				return doc.ReviewsEligibility(by, role)
			})
		return cmp.Or(err, asSigned(a.Person == e.Person), c.checkOnce(e.Proof))
	}
	return nil
}

func (c *eventChecker) checkOnce(p statement.Proof) error {
	if c.seen[p.Hash()] {
		return errOutOfPlace
	}
	c.seen[p.Hash()] = true
	return nil
}
