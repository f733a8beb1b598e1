package differential

import (
	"cmp"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
)

// compareUnsignedChanges checks the changes that a broker can make to a valid grant proof without a key: it can claim
// that the grant has ended, or repeat a message beyond the size limits. The model covers neither, so the expected
// refusals are written here.
func (a *accessCase) compareUnsignedChanges(h generate.Host, dossier broker.Dossier, g broker.Grant) error {
	switch ended := (&broker.Ended{How: generate.Pick(a.Rand, broker.EndedByRevoke, "unknown"), At: g.Until}); {
	case a.chance(3):
		dossier.Ended = ended
		g.Ended = ended
		live := g.LiveOn(h.Under(a.d.Chain.Current()), g.From)
		if err := a.agree("an ended grant", live, model.Ended); err != nil {
			return err
		}
	case len(dossier.Decisions) > 0 && a.chance(3):
		dossier.Decisions = slices.Repeat(dossier.Decisions, broker.MaxDecisions+1)[:broker.MaxDecisions+1]
	case len(dossier.Certificates) > 0 && a.chance(8):
		dossier.Certificates = slices.Repeat(dossier.Certificates[:1], broker.MaxCertificates+1)
	default:
		return nil
	}
	_, err := broker.Prove(a.d.Chain, dossier)
	return a.agree("an ended or oversized grant proof", err, model.Malformed)
}

// withStrangersSignature returns a grant proof in which one message keeps its payload, but has a stranger's signature
// or a damaged one.
func (a *accessCase) withStrangersSignature(d broker.Dossier, isDamaged bool) broker.Dossier {
	d.Decisions = slices.Clone(d.Decisions)
	p := &d.Request
	kind := statement.KindRequest
	if len(d.Decisions) > 0 && a.chance(50) {
		p = &d.Decisions[a.Rand.IntN(len(d.Decisions))]
		kind = statement.KindDecision
	}
	*p = a.d.SignPayload(kind, p.Payload, generate.PlainKey("impostor"))
	if isDamaged {
		p.Signatures[0][len(p.Signatures[0])-1] ^= 1
	}
	return d
}

// compareReplacedSignature checks that a payload that was verified once is not accepted again with an invalid signature.
func (a *accessCase) compareReplacedSignature(dossier broker.Dossier) error {
	if !a.chance(5) {
		return nil
	}
	dossier = a.withStrangersSignature(dossier, a.chance(50))
	_, err := broker.Prove(a.d.Chain, dossier)
	_, why := a.d.Model.Prove(a.d.GrantProof(dossier), a.d.Published())
	return a.agree("the grant with a replaced signature", err, why)
}

// compareWhatHostsKeep checks what a host derives from a valid grant proof: the signers, which it needs to apply
// blocks, and the time span and merged proof, with which it remembers that the grant has ended.
func (a *accessCase) compareWhatHostsKeep(dossier broker.Dossier, want model.Grant) error {
	if !a.chance(10) {
		return nil
	}
	var signers []statement.Key
	for _, p := range a.proofs {
		signers = append(signers, statement.Key(a.d.Signed(p).Signatures[0].Key))
	}
	if got := broker.SignersOf(dossier); !slices.Equal(got, signers) {
		return fmt.Errorf("the signers are %v, but the product says %v", signers, got)
	}
	if span := dossier.Span(); model.Time(span.Until) < want.Until || string(span.Person) != want.Person {
		return fmt.Errorf("the request's span %+v does not cover its window, which ends at %d", span, want.Until)
	}

	// Two brokers send the grant proof, in either order. One copy has a damaged signature, and one says that the grant
	// has ended.
	both := []broker.Dossier{dossier, a.withStrangersSignature(dossier, true)}
	both[a.Rand.IntN(2)].Ended = &broker.Ended{How: broker.EndedByRevoke, At: statement.Time(want.From)}
	first := a.Rand.IntN(2)
	merged, err := broker.Merge(both[first], both[1-first])
	if err != nil || merged.Ended == nil {
		return fmt.Errorf("merging two dossiers lost the end: %v", err)
	}
	merged.Ended = nil
	got, err := broker.Prove(a.d.Chain, merged)
	if err := cmp.Or(err, compareGrantFields(got, want)); err != nil {
		return fmt.Errorf("the merged dossier: %w", err)
	}
	_, err = broker.Merge(dossier, broker.Dossier{Request: a.d.Chain.Proofs()[0]})
	return a.agree("merging dossiers of different requests", err, model.Malformed)
}

// compareReader checks that a reader of the audit log gets the same grant as the model does under the oldest revision
// that proves it. A reader may also refuse a proof with an approval that was never valid, which only a flaw or a policy
// change can cause.
func (a *accessCase) compareReader(dossier broker.Dossier, since uint64) error {
	got, err := hostverify.ProveGrant(hostverify.Trust{Chain: a.d.Chain}, dossier)
	if err != nil {
		a.Count("reader: refused")
		if len(dossier.Decisions) > 0 {
			return nil
		}
	}
	for revision := since; revision <= a.d.Chain.Ref().Revision; revision++ {
		if want, why := a.d.At(revision).Model.Prove(a.d.GrantProof(dossier), a.d.Published()); why == model.OK {
			a.Count("reader: proved")
			return cmp.Or(a.agree("the grant, for a reader", err, why), compareGrantFields(got.Body(), want))
		}
	}
	return a.agree("the grant, for a reader", err, model.NoGrant)
}
