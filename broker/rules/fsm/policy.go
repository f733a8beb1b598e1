package fsm

import (
	"cmp"
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// adoptPolicy adds one revision to the chain. The first policy of an empty state founds the deployment.
func (t *transition) adoptPolicy(c Command) (Outcome, error) {
	p := c.Proof
	hash := p.Hash()
	// The cluster may include brokers of an older release, which cannot read a newer policy format.
	if v := policy.VersionOf(p.Payload); v >= 5 && v <= policy.Version && t.rules < policy.RulesFor(v) {
		return Outcome{}, broker.Refuse(broker.Invalid, "rules-too-old", policy.RulesFor(v))
	}

	next, err := extendChain(t.chain, p, policy.Chain.Advance)
	if errors.Is(err, policy.ErrKnown) {
		return t.state.adoptionOutcome(hash), nil
	}
	if announced := announcedIn(err); announced != nil {
		if announced.Revision > t.state.cluster.Founding {
			if err := t.checkPins(announced.Next, hash); err != nil {
				return Outcome{}, err
			}
			return t.announce(announced, p)
		}
		next, err = t.chain.Adopt(p) // revisions that the deployment started with need no delay
	}

	if fork, ok := errors.AsType[*policy.Fork](err); ok {
		return t.refuseSecondRevision(fork, p)
	}
	if t.rules >= feature.Proposals && errors.Is(err, policy.ErrUnsigned) {
		return t.propose(p, err)
	}
	if err != nil {
		return Outcome{}, policyRefusal(err)
	}
	// The cluster may include brokers of release 0.1.0, which cannot read this policy format.
	if t.rules < feature.PolicyVersion4 && next.Current().V > 3 {
		return Outcome{}, policyRefusal(
			errors.New("a policy with on_finding, console, breakglass, permit, alerts, on_alert, review or a " +
				"directory account requires rules version 5: pim-ssh cluster rules 5"))
	}

	adopted := &event.PolicyAdopted{Revision: next.Ref().Revision, Proof: p, StoppedBy: stoppedBy(next, p)}
	if waiting := t.state.announced; waiting != nil && len(waiting.Stewards) > 0 {
		adopted.Overtakes = adopted.StoppedBy == "" && waiting.Proof.Hash() != hash
	}
	if t.state.index == 0 {
		adopted.Rules = c.Rules
		adopted.Founding = c.Founding
	}

	if err := cmp.Or(t.state.checkVoterListed(next), t.checkPins(next.Current(), hash)); err != nil {
		return Outcome{}, err
	}
	t.verified = next
	t.adoptRevision(next, adopted)
	return outcomeOf(hash, t.events), nil
}

// adoptRevision puts a revision into effect, and rechecks existing grants and requests against it.
func (t *transition) adoptRevision(next policy.Chain, adopted *event.PolicyAdopted) {
	t.addEvent(adopted)
	t.chain = withAllKeys(next, t.state.providersUnder(next.Current()))
	t.recheck(t, adopted.Proof.Hash())
}

// extendChain appends a revision to a chain with the given step, or starts an empty chain with it.
func extendChain(c policy.Chain, p statement.Proof, step policy.Step) (policy.Chain, error) {
	if c.Ref().Revision == 0 {
		return policy.Genesis(p)
	}
	return step(c, p)
}

func policyRefusal(err error) error {
	switch {
	case errors.Is(err, policy.ErrGap):
		return broker.Refuse(broker.Unavailable, "policy-revision-missing", err)
	case errors.Is(err, policy.ErrUnsigned):
		return broker.Refuse(broker.Denied, "policy-unsigned", err)
	case errors.Is(err, policy.ErrForeign):
		return broker.Refuse(broker.Conflict, "policy-elsewhere", err)
	default:
		return broker.Refuse(broker.Invalid, "policy-invalid", err)
	}
}

// ErrLostRace means that a revision was refused because another one with the same number was adopted first.
var ErrLostRace = errors.New("someone else changed the policy first")

// refuseSecondRevision refuses a revision whose number is taken, usually because another steward was faster. The
// refused revision stays out of the audit log, because a host that sees both revisions stops granting access.
//
// Before rules version 9, a conflict with the newest revision is logged as a fork, and brokers grant nothing until the
// next revision.
func (t *transition) refuseSecondRevision(fork *policy.Fork, p statement.Proof) (Outcome, error) {
	refusal := broker.Refuse(broker.Conflict, "policy-forked", ErrLostRace)
	if t.rules >= feature.RefusingPolicyRaces {
		return Outcome{}, refusal
	}
	if first, seen := t.state.outcomes[p.Hash()]; seen {
		return first.Outcome, refusal
	}
	newest := t.chain.Ref().Revision
	if fork.Revision == newest && t.state.forked != newest {
		t.addEvent(&event.PolicyForked{Revision: fork.Revision, Proof: p})
	}
	return outcomeOf(p.Hash(), t.events), refusal
}

// Forked returns the revision number for which the brokers have logged two different signed policies, or 0 if there is
// no such conflict. Brokers grant nothing during a conflict; see refuseSecondRevision.
func (s *State) Forked() uint64 { return s.forked }

// checkVoterListed refuses a policy that lists no voting broker, because the cluster could then make no further
// decisions.
func (s *State) checkVoterListed(next policy.Chain) error {
	now := s.voters(s.chain)
	if next.Ref().Revision <= s.cluster.Founding || len(now) == 0 || len(s.voters(next)) > 0 {
		return nil
	}
	return broker.Refuse(broker.Denied, "policy-without-voter", now)
}

// RevisionAfter returns the policy revision that was in effect after the given number of events.
func (s *State) RevisionAfter(events uint64) uint64 {
	revision, _ := slices.BinarySearch(s.adopted, events)
	return uint64(revision)
}
