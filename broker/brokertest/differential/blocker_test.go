package differential

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/seeded"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func withBlocker(change func(*policy.Document)) func(*policy.Document) {
	return func(doc *policy.Document) {
		generate.AddBlocker(doc)
		change(doc)
	}
}

// blockerHistory returns a deployment that adds a blocker. Later revisions change whom the blocker cannot block, and
// then remove it.
func blockerHistory(r *rand.Rand) *generate.Deployment {
	d := generate.New(r)
	anyUser := func() statement.Person { return generate.Pick(r, generate.Users...) }
	for _, change := range []func(*policy.Document){
		generate.AddBlocker,
		func(doc *policy.Document) { doc.Stewards.People[0] = anyUser() },
		func(doc *policy.Document) {
			steward := doc.Stewards.People[0]
			other := anyUser()
			doc.People[steward], doc.People[other] = doc.People[other], doc.People[steward]
		},
		func(doc *policy.Document) {
			if doc.Breakglass != nil {
				doc.Breakglass.Custodians[policy.CustodianName(anyUser())] = generate.PlainKey("safe").Public
			}
		},
		func(doc *policy.Document) {
			doc.Blockers = nil
			delete(doc.People, generate.Blocker)
		},
	} {
		doc := d.Draft()
		change(&doc)
		doc = doc.Sorted()
		if doc.Check() == nil && d.Stewards(&doc) != nil {
			d.Revise(doc)
		}
	}
	return d
}

func TestHostsAcceptTheSameKeyBlocksAsTheReferenceModel(t *testing.T) {
	history := seeded.Shared(50, blockerHistory)
	outcomes := seeded.Run(t, 400, func(c *seeded.Case) error {
		a := &accessCase{Case: c, d: history(c).Fork(c.Rand)}
		then := a.earlier()
		host := a.earlier()
		of := generate.Pick(c.Rand, generate.Users...)
		user := a.earlier().Chain.Current().People[of]
		key := generate.Pick(c.Rand, slices.Concat(user.Keys, user.Passkeys)...)
		b := statement.Block{Head: then.Head(statement.KindBlock, generate.Start), Of: of, Keys: []statement.Key{key},
			Lift: a.chance(10), Why: "left"}
		proof := a.d.Sign(&b, then.User(generate.Blocker))
		_, _, err := broker.CheckBlockOnHost(host.Chain, proof, key)
		want, why := host.Model.Block(a.d.Signed(proof))
		if allowed := len(want.Keys) > 0; allowed != (err == nil) {
			return fmt.Errorf("%+v under revision %d: the model blocks %v (%s), and the product says %v", b,
				host.Chain.Ref().Revision, want.Keys, why, err)
		}
		a.countRefusal(err)
		if err == nil {
			c.Count("blocked")
		}
		return nil
	})
	outcomes.Require(t, 2, "blocked", "refused: blocker-protected", "refused: block-not-steward")
}
