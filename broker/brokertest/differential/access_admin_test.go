package differential

import (
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/statement"
)

// compareAdminMessage compares whether a host accepts a block, an unblock, a restore or its own removal.
func (a *accessCase) compareAdminMessage() error {
	return generate.Pick(a.Rand, a.compareBlock, a.compareBlock, a.compareRestore, a.compareRemoval)(a.earlier())
}

// signAsAdmin signs a message as the one who should or as any user, and sometimes with a flaw.
func (a *accessCase) signAsAdmin(then *generate.Deployment, body any, head *statement.Head, by generate.Actor,
	cosigners ...generate.Key) statement.Proof {
	a.flaws = nil
	switch a.Rand.IntN(8) {
	case 0, 1:
		by = then.User(generate.Pick(a.Rand, generate.Users...))
	case 2:
		by.Key = generate.PlainKey(string(by.Person))
	case 3:
		by.Key.PIN = false
	case 4:
		a.flaws = []string{then.SpoilMessage(generate.Message{Head: head, By: &by})}
	}
	a.proofs = []statement.Proof{a.d.Sign(body, by, cosigners...)}
	return a.proofs[0]
}

func (a *accessCase) compareBlock(then *generate.Deployment) error {
	steward := then.User(generate.Pick(a.Rand, then.Chain.Current().Stewards.People...))
	of := generate.Pick(a.Rand, append([]statement.Person{steward.Person, steward.Person}, generate.Users...)...)
	key := generate.Pick(a.Rand, then.User(of).Key, then.User(of).Key, generate.PlainKey(string(of)),
		generate.Passkey(string(of)), generate.PlainKey(generate.Pick(a.Rand, "alice", "custodian c1", "b1 ca"))).Public
	b := statement.Block{Head: then.Head(statement.KindBlock, generate.Start), Of: of, Keys: []statement.Key{key},
		Lift: a.chance(50), Why: "a lost laptop"}
	proof := a.signAsAdmin(then, &b, &b.Head, generate.Pick(a.Rand, steward, steward, then.Operator(), then.User(of)))
	if a.chance(5) {
		key = generate.SecurityKey(string(of)).Public
	}
	verifier := a.d
	if a.chance(15) {
		verifier = a.earlier() // it may lack the revision that the block names
	}
	_, _, err := broker.CheckBlockOnHost(verifier.Chain, proof, key)
	want, why := verifier.Model.Block(a.d.Signed(proof))
	if why == model.OK && !slices.Contains(want.Keys, string(key)) {
		why = model.WrongKey
	}
	if err == nil {
		a.Count(map[bool]string{false: "valid: block", true: "valid: unblock"}[b.Lift])
	}
	return a.agree(fmt.Sprintf("the block under revision %d", verifier.Chain.Ref().Revision), err, why)
}

func (a *accessCase) compareRestore(then *generate.Deployment) error {
	custodians := then.Custodians()
	if a.chance(40) {
		custodians = custodians[min(1, len(custodians)):]
		if a.chance(50) {
			custodians = append(custodians, generate.PlainKey(generate.Pick(a.Rand, "stranger", "b1 log")))
		}
	}
	if len(custodians) == 2 && a.chance(10) && len(a.d.Custodians()) == 2 {
		custodians[1] = custodians[0]
	}
	r := statement.Restore{Head: then.Head(statement.KindRestore, generate.Start), Epoch: 1, Size: 1,
		Root: statement.Hash{1}, Why: "all disks were lost"}
	proof := a.signAsAdmin(then, &r, &r.Head, then.Operator(), custodians...)
	_, err := broker.CheckNewRestore(a.d.Chain, proof)
	_, _, why := a.d.Model.Restore(a.d.Signed(proof))
	if err == nil {
		a.Count("valid: restore")
	}
	return a.agree("the restore", err, why)
}

func (a *accessCase) compareRemoval(then *generate.Deployment) error {
	r := statement.Removal{Head: then.Head(statement.KindRemoval, generate.Start), Name: "db1",
		Identity: generate.PlainKey("host").Public, Why: "retired"}
	proof := a.signAsAdmin(then, &r, &r.Head, then.Operator())
	_, err := hostverify.VerifyRemoval(a.d.Chain, proof)
	_, _, why := a.d.Model.Removal(a.d.Signed(proof))
	if err == nil {
		a.Count("valid: removal")
	}
	return a.agree("the removal", err, why)
}
