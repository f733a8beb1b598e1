package lyingbrokers

import (
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// These actions sign revisions that must wait for a delay, and let parts of that delay pass.

var requireDelay = revision("require a delay", func(_ *simulation, doc *policy.Document, _ *request) {
	doc.Stewards.Delay = hour
})

var widenRole = revision("widen a role", func(s *simulation, doc *policy.Document, _ *request) { s.widen(doc) })

var dropDelay = revision("shorten or remove the delay", func(s *simulation, doc *policy.Document, _ *request) {
	doc.Stewards.Delay = generate.Pick(s.rand, 0, 30*minute)
})

// removals are revisions that only take access away, so the host must apply them without a delay.
var removals = []*action{removeEngineer, removeSigner, revision("end an eligibility",
	editRole(func(_ *simulation, role *policy.Role) { role.Eligible = role.Eligible[:min(1, len(role.Eligible))] }))}

var removeEngineer = revision("remove an engineer", func(_ *simulation, doc *policy.Document, _ *request) {
	dropEngineer(doc)
})

func dropEngineer(doc *policy.Document) {
	engineers := doc.Groups["engineers"]
	doc.Groups["engineers"] = engineers[min(1, len(engineers)):]
}

// nearRemovals are revisions that look as if they only took access away, but must still wait for the delay.
var nearRemovals = []*action{requireCommands, shortenRole,
	revision("remove a role", func(_ *simulation, doc *policy.Document, _ *request) { delete(doc.Roles, twinRole) }),
	revision("remove an engineer, and widen a role", func(s *simulation, doc *policy.Document, _ *request) {
		dropEngineer(doc)
		s.widen(doc)
	})}

// recovery makes an action in which custodians sign a policy revision instead of the stewards. If back is 0, the new
// revision follows the newest revision. If back is 1, the two get the same number, which forks the policy.
//
// The change callback edits the policy. It is given enough steward keys for a quorum, and returns the subset that
// should sign together with the custodians.
func recovery(what string, back uint64,
	change func(s *simulation, doc *policy.Document, stewards []generate.Key) []generate.Key) *action {
	return &action{"custodians: " + what, func(s *simulation, _ step) bool {
		before := s.signer.At(max(s.signer.Chain.Ref().Revision-back, 1))
		doc := before.Draft()
		keys := before.Custodians()
		stewards := change(s, &doc, before.Stewards(&doc))
		return keys != nil && s.adopt(before, before.SignPolicy(doc, append(keys, stewards...)...), "custodians "+what)
	}}
}

func widenAlone(s *simulation, doc *policy.Document, _ []generate.Key) []generate.Key {
	s.widen(doc)
	return nil
}

var (
	recoverPolicy = recovery("sign instead of the stewards", 0, widenAlone)
	recoverRival  = recovery("sign a rival of the last revision", 1, widenAlone)

	stewardsWait   = []*action{widenRole, widenRole, dropDelay}
	custodiansWait = []*action{recoverPolicy,
		recovery("sign with too few stewards", 0,
			func(s *simulation, doc *policy.Document, stewards []generate.Key) []generate.Key {
				s.widen(doc)
				return stewards[min(1, len(stewards)):]
			}),
		recovery("only remove a role", 0, func(_ *simulation, doc *policy.Document, _ []generate.Key) []generate.Key {
			delete(doc.Roles, twinRole)
			return nil
		})}
)

// waitForDelay returns an action that advances the clock by part(delay), where delay is the newest revision's delay.
// howMuch describes that time in the trace. The action is skipped unless that revision has a delay and directly follows
// the host's current revision.
func waitForDelay(howMuch string, part func(delay statement.Seconds) statement.Seconds) *action {
	return &action{"time: " + howMuch + " passes", func(s *simulation, _ step) bool {
		if len(s.brokers.revisions) == 0 {
			return false
		}
		next, _ := s.expect.view.Chain().Next(s.signer.Signed(s.brokers.revisions[len(s.brokers.revisions)-1]))
		return next.Delay > 0 && s.waitUntil(s.now().Add(part(statement.Seconds(next.Delay))), howMuch+" has passed")
	}}
}

var (
	// Two of these waits make only 80 % of the delay. If the host then accepts the revision, it has counted some time
	// twice.
	waitPartOfDelay = waitForDelay("40 % of the delay",
		func(d statement.Seconds) statement.Seconds { return d * 2 / 5 })
	waitMostOfDelay = waitForDelay("most of the delay", func(d statement.Seconds) statement.Seconds { return d - 30 })
	waitWholeDelay  = waitForDelay("the whole delay", func(d statement.Seconds) statement.Seconds { return d + 1 })
)
