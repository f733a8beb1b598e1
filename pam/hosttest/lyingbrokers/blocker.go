package lyingbrokers

import (
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/policy"
)

var addBlocker = revision("add a blocker", func(_ *simulation, doc *policy.Document, _ *request) {
	generate.AddBlocker(doc)
})

// blockAsBlocker is an action in which a blocker (a user who may only block others) blocks a key that signed the
// request. The blocked key may even be a steward's. That can happen if the blocker's key is stolen, because lying
// brokers pass on any block that is signed with it.
var blockAsBlocker = onRequest("blocker: blocks the key of a signer", func(s *simulation, r *request) bool {
	signer := generate.Pick(s.rand, r.allSigners()...)
	if !s.signer.Chain.Current().HoldsKeyOrPasskey(signer.Person, signer.Key.Public) {
		return false
	}
	b := block{of: signer.Person, Key: signer.Key.Public}
	s.brokers.blocks = append(s.brokers.blocks, s.signBlock(b, s.signer.User(generate.Blocker)))
	return true
})

var unblockAsBlocker = falseUnblock("by a blocker", func(s *simulation, _ *block, by *generate.Actor) {
	*by = s.signer.User(generate.Blocker)
})
