package lyingbrokers

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
)

// A grant proof can gain messages after the host has received it. Everything that the host derived from the earlier
// proof is then stale: the keys, the signers, the hosts, the window, the timers and the sudo rules.

// growth makes an action that adds a correctly signed message to an existing grant proof. The host is then shown either
// the whole proof or only the addition. The add callback adds the message and returns its signer, or returns false if
// no such message is possible.
func growth(what string, add func(*simulation, *request) (generate.Actor, bool)) *action {
	return onRequest("user: adds "+what, func(s *simulation, r *request) bool {
		if s.agent == nil || r.isForged {
			return false
		}

		before := r.dossier
		by, isAdded := add(s, r)
		if !isAdded {
			return false
		}

		s.trace("%s adds %s to %s, and brokers show it", by.Person, what, r.name)
		r.lastSigner = by
		r.hasWorked = false
		// If an SSO user signed the new message, the host may lack the identity provider's keys to verify it.
		r.mayBeRefused = r.mayBeRefused || by.Token != nil
		s.predictWindow(r)

		shown := r.dossier
		if s.chance(30) {
			shown.Decisions = shown.Decisions[len(before.Decisions):]
			shown.Certificates = shown.Certificates[len(before.Certificates):]
		}
		s.send(watch.Frame{Dossier: &shown})
		return true
	})
}

// withOtherKey returns a grant's holder with another of their listed keys, if they have one.
func (s *simulation) withOtherKey(r *request) generate.Actor {
	by := generate.Actor{Person: r.plan.Requester.Person, Key: r.plan.Requester.Key}
	for _, key := range s.signer.Chain.Current().People[by.Person].Keys {
		if key != r.plan.Requester.Key.Public {
			by.Key = generate.KeyFor(key)
		}
	}
	return by
}

var addKey = growth("a key", func(s *simulation, r *request) (generate.Actor, bool) {
	by := s.withOtherKey(r)
	c := statement.Certificate{Head: s.signer.Head(statement.KindCertificate, s.now()), Grant: string(r.stem.Grant()),
		Key: generate.PlainKey("tablet").Public}
	r.dossier.Certificates = append(slices.Clip(r.dossier.Certificates), s.signer.Sign(&c, by))
	r.plan.Certificates = append(slices.Clip(r.plan.Certificates), generate.Certificate{Certificate: c, By: by})
	return by, true
})

// lateDecision makes an action that adds one more approver's decision to an existing grant proof. Although the decision
// arrives last, its timestamp may be earlier than those of the other decisions.
func lateDecision(what string, change func(*simulation, *statement.Decision)) *action {
	return growth(what, func(s *simulation, r *request) (generate.Actor, bool) {
		a, exists := s.furtherApproval(r)
		if exists {
			a.Decision.Request = r.dossier.Request.Hash()
			change(s, &a.Decision)
			r.dossier.Decisions = append(slices.Clip(r.dossier.Decisions), s.signer.Sign(new(a.Decision), a.By))
			r.plan.Approvals = append(slices.Clip(r.plan.Approvals), a)
		}
		return a.By, exists
	})
}

func (s *simulation) furtherApproval(r *request) (generate.Approval, bool) {
	for range 8 {
		p := s.plan(r.plan.Request.Role, r.plan.Requester, r.plan.Request.Created)
		if p == nil {
			break
		}
		for _, a := range p.Approvals {
			isSame := func(signer generate.Actor) bool { return signer.Person == a.By.Person }
			if !slices.ContainsFunc(r.signers(), isSame) && a.Decision.Created <= s.now() {
				return a, true
			}
		}
	}
	return generate.Approval{}, false
}

var (
	addApproval      = lateDecision("an approval", func(*simulation, *statement.Decision) {})
	addShortApproval = lateDecision("an approval for less time", func(_ *simulation, d *statement.Decision) {
		d.Duration = 15 * minute
	})
	addNarrowApproval = lateDecision("an approval for another host", func(_ *simulation, d *statement.Decision) {
		d.Hosts = []statement.HostName{otherHost}
	})
	addDenial = lateDecision("a denial", func(_ *simulation, d *statement.Decision) {
		d.Verdict = statement.Deny
		d.Reason = "not today"
	})

	narrowings = []*action{addShortApproval, addShortApproval, addNarrowApproval, addDenial}
)

var replayOriginal = proofLie("leave out the last decision",
	func(_ *simulation, _, _ *request, d *broker.Dossier) bool {
		d.Decisions = d.Decisions[:max(0, len(d.Decisions)-1)]
		return true
	})
