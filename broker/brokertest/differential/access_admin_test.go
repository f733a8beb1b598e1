package differential

import (
	"cmp"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
)

// compareAdminMessage checks that the product and the model agree on whether a host accepts a block, an unblock, a
// restore or its own removal.
func (a *accessCase) compareAdminMessage() error {
	compare := generate.Pick(a.Rand, a.compareBlock, a.compareBlock, a.compareRestore, a.compareRemoval)
	return cmp.Or(compare(a.earlier()), compareOrders())
}

// signAsAdmin signs a message, half of the time correctly as by. Otherwise it uses a random user, a key file, no PIN,
// or another flaw.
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
	if a.chance(4) {
		verifier = a.withKeyAsCA(key)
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

// withKeyAsCA returns the deployment after a user's key has become the CA's, if the policy allows that.
func (a *accessCase) withKeyAsCA(key statement.Key) *generate.Deployment {
	d := a.d.Fork(a.Rand)
	doc := d.Draft()
	owner, isListed := doc.KeyOwner(key)
	if !isListed {
		return d
	}
	editUser(&doc, owner, func(u *policy.PersonEntry) {
		u.Keys = slices.DeleteFunc(u.Keys, func(k statement.Key) bool { return k == key })
	})
	inBroker(func(b *policy.Broker) { b.CA = key })(&doc)
	if doc.Check() == nil && d.Stewards(&doc) != nil {
		d.Revise(doc)
	}
	return d
}

// compareOrders checks that blocks and restores are ordered by their number first, and then by their time.
func compareOrders() error {
	for number := range uint64(3) {
		for at := range statement.Time(3) {
			isLater := number > 1 || (number == 1 && at > 1)
			block := broker.BlockOrder{Revision: number, Created: at}.After(broker.BlockOrder{Revision: 1, Created: 1})
			restore := broker.RestoreFollows(statement.Restore{Epoch: number, Head: statement.Head{Created: at}},
				statement.Restore{Epoch: 1, Head: statement.Head{Created: 1}})
			if block != isLater || restore != isLater {
				return fmt.Errorf("(%d, %d) after (1, 1): %t for a block, %t for a restore", number, at, block, restore)
			}
		}
	}
	return nil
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
