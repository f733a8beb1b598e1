package lyingbrokers

import (
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/watch"
)

var addBlocker = revision("add a blocker", func(_ *simulation, doc *policy.Document, _ *request) {
	generate.AddBlocker(doc)
})

// blockAsBlocker makes a user with the blocker duty block a key that signed the request. The key may even be a
// steward's, because lying brokers pass on anything that is signed with a stolen blocker's key.
var blockAsBlocker = onRequest("blocker: blocks the key of a signer", func(s *simulation, r *request) bool {
	signer := generate.Pick(s.rand, r.allSigners()...)
	if !s.signer.Chain.Current().HoldsKeyOrPasskey(signer.Person, signer.Key.Public) {
		return false
	}
	b := block{of: signer.Person, KeyStatement: watch.KeyStatement{Key: signer.Key.Public}}
	s.brokers.blocks = append(s.brokers.blocks, s.signBlock(b, s.signer.User(generate.Blocker)))
	return true
})

var unblockAsBlocker = falseUnblock("by a blocker", func(s *simulation, _ *block, by *generate.Actor) {
	*by = s.signer.User(generate.Blocker)
})
