package generate

import (
	"encoding/json/v2"
	"fmt"
	"math/rand/v2"
	"reflect"

	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Deployment is a history of policy revisions with every private key. It also tracks what those keys have signed.
type Deployment struct {
	Rand    *rand.Rand
	Chain   policy.Chain    // the product's policy history, with the keys from Fetched
	Model   model.Chain     // the same history, for the model
	Fetched []policy.KeySet // the signing keys that the identity providers publish

	OnSign func(statement.Proof) // if set, SignPayload calls it with each proof

	record *record
}

// New generates a random policy, applies the edits, and signs the result as the first revision. The policy has one role
// for each Way.
//
// New takes as long as generating ten requests. So call it once, and then call Fork for each random seed.
func New(r *rand.Rand, edits ...func(*policy.Document)) *Deployment {
	d := &Deployment{Rand: r, Fetched: publishedKeys(), record: newRecord(nil)}
	doc := randomPolicy(r)
	for _, edit := range edits {
		edit(&doc)
	}

	first := d.SignPolicy(doc, stewardKeys(r, &doc, &doc)...)
	d.Chain = must(policy.Genesis(first)).WithKeys(d.Fetched)
	var why model.Reason
	d.Model, why = model.Genesis(d.Signed(first))
	if why != model.OK {
		panic(fmt.Sprintf("the model refuses the first revision (%s): %s", why, first.Payload))
	}
	return d
}

// Fork returns a copy of d that uses the given source of randomness. Messages that d has signed stay valid in the copy,
// and using the copy does not affect d. Fork may be called concurrently, as long as d no longer changes.
func (d *Deployment) Fork(r *rand.Rand) *Deployment {
	fork := *d
	fork.Rand = r
	fork.record = newRecord(d.record)
	return &fork
}

// At returns the deployment as it was at a revision. The result shares Rand and the recorded signatures with d.
func (d *Deployment) At(revision uint64) *Deployment {
	then := *d
	then.Chain = d.Chain.Until(revision)
	count := then.Chain.Ref().Revision
	then.Model = d.Model[:count:count]
	return &then
}

func (d *Deployment) doc() *policy.Document { return d.Chain.Current() }

// Draft returns an unsigned next revision that changes nothing yet, not even the expiry. It is a deep copy, so the
// caller may edit it.
func (d *Deployment) Draft() policy.Document {
	var doc policy.Document
	proofs := d.Chain.Proofs()
	if err := json.Unmarshal(proofs[len(proofs)-1].Payload, &doc); err != nil {
		panic(err)
	}
	doc.Pins = nil
	return d.Chain.Next(doc, doc.Expires)
}

// RandomDraft returns a valid Draft with the given number of random Edits applied, and the names of those edits.
func (d *Deployment) RandomDraft(edits int) (doc policy.Document, names []string) {
	var err error
	for range 100 {
		doc = d.Draft()
		names = nil
		for range edits {
			edit := Pick(d.Rand, Edits...)
			edit.Apply(d.Rand, &doc)
			names = append(names, edit.Name)
		}
		doc = doc.Sorted()
		if err = doc.Check(); err == nil && stewardKeys(d.Rand, d.doc(), &doc) != nil {
			return doc, names
		}
	}
	panic(fmt.Sprintf("no edits give a valid policy: %v: %v", names, err))
}

// Stewards returns keys of just enough current stewards to sign the next revision, or nil if too few have the required
// MFA.
func (d *Deployment) Stewards(next *policy.Document) []Key { return stewardKeys(d.Rand, d.doc(), next) }

func stewardKeys(r *rand.Rand, doc, next *policy.Document) (keys []Key) {
	needsMFA := doc.Stewards.SecondFactor != policy.NoFactor || next.Stewards.SecondFactor != policy.NoFactor
	for _, steward := range some(r, len(doc.Stewards.People), doc.Stewards.People...) {
		if key := strongestKey(doc, steward); key.isSecurityKey() || !needsMFA {
			keys = append(keys, key)
		}
		if len(keys) == doc.Stewards.Threshold {
			return keys
		}
	}
	return nil
}

// Custodians returns the keys of as many custodians as break-glass needs; none if the policy has no break-glass.
func (d *Deployment) Custodians() (keys []Key) {
	if b := d.doc().Breakglass; b != nil {
		for _, name := range some(d.Rand, b.Needed, sortedKeys(b.Custodians)...) {
			keys = append(keys, KeyFor(b.Custodians[name]))
		}
	}
	return keys
}

// SignPolicy sorts and signs a document, whether or not it is valid.
func (d *Deployment) SignPolicy(doc policy.Document, keys ...Key) statement.Proof {
	return d.SignPayload(statement.KindPolicy, encode(new(doc.Sorted())), keys...)
}

// Adopt appends a revision to both Chain and Model, without any delay. If either refuses it, neither changes.
func (d *Deployment) Adopt(p statement.Proof) error {
	chain, err := d.Chain.Adopt(p)
	if err != nil {
		return err
	}
	next, why := d.Model.Next(d.Signed(p))
	if why != model.OK {
		return fmt.Errorf("the model refuses a revision that the product accepts (%s): %s", why, p.Payload)
	}
	d.Model = next.Chain
	d.Chain = chain
	return nil
}

// Revise signs a valid draft with the required stewards and custodians, and adopts it.
func (d *Deployment) Revise(doc policy.Document) statement.Proof {
	keys := d.Stewards(&doc)
	if !reflect.DeepEqual(d.doc().Breakglass, doc.Breakglass) {
		keys = append(keys, d.Custodians()...)
	}
	p := d.SignPolicy(doc, keys...)
	return must(p, d.Adopt(p))
}
