package differential

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/brokertest/seeded"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestRandomRevisionsAreAcceptedOrRefusedAsInReferenceModel(t *testing.T) {
	outcomes := seeded.Run(t, 100, func(c *seeded.Case) error {
		h := &history{Case: c, isRich: generate.Chance(c.Rand, 10), by: []model.Authority{model.ByStewards}}
		shrink := plainPolicy
		if h.isRich {
			shrink = compactPolicy
		}
		h.d = generate.New(c.Rand, func(doc *policy.Document) { shrink(c.Rand, doc) })
		err := h.offerGenesis()
		for i := 0; i < 12 && err == nil; i++ {
			err = generate.Pick(c.Rand, h.offerNext, h.offerNext, h.offerNext, h.offerNext, h.offerStop, h.offerRival)()
		}
		if err == nil {
			err = h.checkUnverifiedSource()
		}
		if err != nil {
			return fmt.Errorf("%w\nafter:\n\t%s", err, strings.Join(h.steps, "\n\t"))
		}
		return nil
	})
	outcomes.Require(t, 10, "accepted: stewards", "accepted: delayed", "accepted: custodians", "accepted: stop",
		"refused: too-few-stewards", "refused: too-few-custodians", "refused: missing-mfa", "refused: not-admin",
		"refused: bad-signature", "refused: not-next", "refused: invalid-stop", "genesis accepted", "genesis refused",
		"rival: fork", "rival: valid, but no fork", "rival: invalid")
	outcomes.Require(t, 1, "rival: known", "rival: was stopped", "refused: an older format", "a shorter delay waits")
	for _, flaw := range signerFlaws {
		outcomes.Require(t, 5, "signers: "+flaw.name)
	}
}

// Random histories seldom combine a change of the stewards' MFA with a signature that is just too weak, so this test
// tries every level before and after the change, with every weakening of one signature.
func TestRevisionsThatChangeStewardsMFAAreAcceptedOrRefusedAsInReferenceModel(t *testing.T) {
	levels := uint64(len(stewardsMFA))
	flaws := uint64(len(weakerMFA))
	outcomes := seeded.Run(t, 2*levels*levels*flaws, func(c *seeded.Case) error {
		before := stewardsMFA[c.Seed%levels]
		after := stewardsMFA[c.Seed/levels%levels]
		flaw := weakerMFA[c.Seed/levels/levels%flaws]
		h := &history{Case: c, d: generate.New(c.Rand, func(doc *policy.Document) {
			plainPolicy(c.Rand, doc)
			doc.Stewards.SecondFactor = before
			doc.V = policy.Version
		})}
		doc := h.d.Draft()
		doc.Stewards.SecondFactor = after
		s := &signing{d: h.d, next: &doc, keys: h.d.Stewards(&doc)}
		flaw.apply(s)
		if err := h.offer(h.d.SignPolicy(doc, s.keys...), true); err != nil {
			return fmt.Errorf("from %q to %q, with %s: %w", before, after, flaw.name, err)
		}
		return nil
	})
	outcomes.Require(t, 10, "refused: missing-mfa", "accepted: stewards")
}

// history offers revisions to the product and to the model, and follows those that both accept.
type history struct {
	*seeded.Case
	d       *generate.Deployment
	isRich  bool              // its policy has everything that generate.Edits change
	by      []model.Authority // who authorised each revision
	skipped []statement.Proof // valid revisions that had to wait, and were not followed
	steps   []string
}

func (h *history) logf(format string, args ...any) {
	h.steps = append(h.steps, fmt.Sprintf(format, args...))
}

// draft returns a valid revision that could follow d.
func (h *history) draft(d *generate.Deployment) policy.Document {
	if h.isRich {
		doc, edits := d.RandomDraft(1)
		h.logf("revision %d: %s", doc.Revision, edits[0])
		return doc
	}
	for {
		doc := d.Draft()
		edit := generate.Pick(h.Rand, authorityEdits...)
		edit.Apply(h.Rand, &doc)
		doc.V = max(doc.V, doc.MinVersion())
		doc = doc.Sorted()
		if doc.Check() == nil {
			h.logf("revision %d: %s", doc.Revision, edit.Name)
			return doc
		}
	}
}

func (h *history) offerGenesis() error {
	doc := h.d.Draft()
	if generate.Chance(h.Rand, 90) {
		doc.Revision = 1
		doc.Previous = ""
	}
	h.logf("revision %d as the first", doc.Revision)
	p := h.sign(h.d, doc, h.chooseSigners(h.d, &doc), 50)
	chain, err := policy.Genesis(p)
	switch _, why := model.Genesis(h.d.Signed(p)); {
	case err == nil && why == model.OK && chain.Deployment() == p.Hash():
		h.Count("genesis accepted")
	case err != nil && (why != model.OK || repeatsAKey(h.d.Signed(p))):
		h.Count("genesis refused")
	default:
		return fmt.Errorf("the model says %q, but Genesis says %v", why, err)
	}
	return nil
}

func (h *history) offerNext() error {
	doc := h.draft(h.d)
	flawed := 55
	if generate.Chance(h.Rand, 12) {
		flaw := generate.Pick(h.Rand, headerFlaws...)
		flaw.apply(h.d, &doc)
		h.logf("  with %s", flaw.name)
		flawed = 0
	}
	skipped := len(h.skipped)
	err := h.offer(h.sign(h.d, doc, h.chooseSigners(h.d, &doc), flawed), generate.Chance(h.Rand, 50))
	if err != nil || len(h.skipped) == skipped || h.d.Chain.Current().Stewards.Delay == 0 {
		return err
	}
	return cmp.Or(h.offerStop(), h.offerRival())
}

func (h *history) offerStop() error {
	current := h.d.Chain.Current()
	waiting := statement.HashOf([]byte("a revision that nobody has seen"))
	if current.Stewards.Delay == 0 && generate.Chance(h.Rand, 90) {
		return h.offerNext()
	}
	if len(h.skipped) > 0 {
		waiting = h.skipped[len(h.skipped)-1].Hash()
	}
	doc := h.d.Chain.Stop(waiting)
	switch h.Rand.IntN(10) {
	case 0, 1:
		doc = h.draft(h.d)
		doc.Stops = waiting.String()
	case 2:
		doc.Expires = doc.Expires.Add(generate.Pick[statement.Seconds](h.Rand, -1, 1))
	case 3:
		pin(&doc, generate.Ed25519Key("former operator").Public)
	}
	h.logf("revision %d is a stop", doc.Revision)
	steward := generate.Pick(h.Rand, current.Stewards.People...)
	keys := []generate.Key{generate.KeyFor(generate.Pick(h.Rand, current.People[steward].Keys...))}
	if generate.Chance(h.Rand, 25) {
		keys = h.chooseSigners(h.d, &doc)
	}
	return h.offer(h.sign(h.d, doc, keys, 20), true)
}

// offer gives the product and the model p as the next revision, and returns an error if they disagree. A valid revision
// that must wait is adopted only if waits is true.
func (h *history) offer(p statement.Proof, waits bool) error {
	chain := h.d.Chain
	step, why := h.d.Model.Next(h.d.Signed(p))
	next, err := chain.Advance(p)
	if reason := h.reasonToRefuse(p, why, err); reason != "" {
		h.Count("refused: " + reason)
		_, other := generate.Pick(h.Rand, chain.Adopt, chain.CatchUp)(p)
		if err == nil || other == nil || errors.Is(err, policy.ErrAnnounced) || errors.Is(err, policy.ErrFork) {
			return fmt.Errorf("it must be refused (%s), but Advance says %v, and Adopt or CatchUp %v", reason, err,
				other)
		}
		return nil
	}
	h.Count("accepted: " + string(step.By))
	if step.Delay != 0 {
		if next, err = checkWaiting(chain, p, step, err); err != nil {
			return err
		}
		if after := next.Current().Stewards.Delay; step.By == model.AfterDelay && model.Seconds(after) < step.Delay {
			h.Count("a shorter delay waits")
		}
		if !waits {
			h.skipped = append(h.skipped, p)
			return nil
		}
	}
	if err != nil {
		return fmt.Errorf("the model applies it at once (%s), but Advance says: %w", step.By, err)
	}
	h.logf("  is followed (%s)", step.By)
	h.d.Model = step.Chain
	h.d.Chain = next
	h.by = append(h.by, step.By)
	return checkExtends(chain, next, p)
}

// reasonToRefuse returns why the product must refuse a revision, or "" if it must accept it. The reason is the model's,
// or one of the rules that only the product checks.
func (h *history) reasonToRefuse(p statement.Proof, why model.Reason, err error) string {
	switch {
	case why != model.OK:
		return string(why)
	case policy.VersionOf(p.Payload) < h.d.Chain.Current().V:
		return "an older format"
	case repeatsAKey(h.d.Signed(p)):
		return "one key signed twice"
	case errors.As(err, new(policy.Problems)):
		return "an invalid document"
	}
	return ""
}

// checkWaiting checks what the product does with a revision that must wait, and returns the chain after the wait.
func checkWaiting(chain policy.Chain, p statement.Proof, step model.Step, advance error) (policy.Chain, error) {
	var announced *policy.Announced
	byStewards := step.By == model.AfterDelay
	if !errors.As(advance, &announced) || model.Seconds(announced.Delay) != step.Delay ||
		(len(announced.Stewards) > 0) != byStewards || (len(announced.By) > 0) == byStewards {
		return chain, fmt.Errorf("it must wait %d s (%s), but Advance says: %v", step.Delay, step.By, advance)
	}
	next, err := chain.CatchUp(p)
	switch {
	case (err == nil) != byStewards:
		return chain, fmt.Errorf("only the stewards' delay may be left to brokers (%s), but CatchUp says: %v", step.By,
			err)
	case byStewards:
		return next, nil
	}
	return chain.Adopt(p)
}

// checkExtends checks that after is before with one more revision.
func checkExtends(before, after policy.Chain, p statement.Proof) error {
	old := before.Ref()
	ref := statement.PolicyRef{Revision: old.Revision + 1, Hash: p.Hash()}
	mixed := statement.PolicyRef{Revision: old.Revision, Hash: ref.Hash}
	if after.Ref() != ref || after.Current().Revision != ref.Revision || after.Deployment() != before.Deployment() ||
		after.Until(old.Revision).Ref() != old || after.Place(old) != policy.Known ||
		after.Place(ref) != policy.Known ||
		after.Place(mixed) != policy.Foreign || before.Place(ref) != policy.Ahead {
		return fmt.Errorf("the chain at %v does not continue %v with %v", after.Ref(), old, ref)
	}
	return nil
}

// offerRival gives the product a revision whose number it already has. That is a fork only if stewards signed both
// revisions to apply at once. The rival must never replace the existing revision.
func (h *history) offerRival() error {
	proofs := h.d.Chain.Proofs()
	if len(proofs) == 1 {
		return h.offerNext()
	}
	number := 2 + h.Rand.Uint64N(uint64(len(proofs)-1))
	p := proofs[number-1]
	if len(h.skipped) > 0 && generate.Chance(h.Rand, 40) {
		p = h.skipped[len(h.skipped)-1]
		doc, err := policy.Parse(p.Payload)
		if err != nil || doc.Revision > uint64(len(proofs)) {
			return err
		}
		number = doc.Revision
	} else if generate.Chance(h.Rand, 90) {
		then := h.d.At(number - 1)
		doc := h.draft(then)
		p = h.sign(then, doc, h.chooseSigners(then, &doc), 30)
	}
	h.logf("a rival of revision %d", number)
	then := h.d.At(number - 1)
	isKnown := p.Hash() == proofs[number-1].Hash()
	step, why := then.Model.Next(h.d.Signed(p))
	isValid := why == model.OK && !repeatsAKey(h.d.Signed(p))
	isFork := isValid && !isKnown && step.By == model.ByStewards && h.by[number-1] == model.ByStewards
	_, err := generate.Pick(h.Rand, h.d.Chain.Advance, h.d.Chain.Adopt, h.d.Chain.CatchUp)(p)
	if err == nil || errors.Is(err, policy.ErrAnnounced) || errors.Is(err, policy.ErrFork) != isFork ||
		(isValid && errors.Is(err, policy.ErrKnown) != isKnown) {
		return fmt.Errorf("the model says %q, by %q against %q, but the product says: %v", why, step.By, h.by[number-1],
			err)
	}
	switch held, _ := h.d.Chain.At(number); {
	case !isValid:
		h.Count("rival: invalid")
	case isKnown:
		h.Count("rival: known")
	case held.Stops == p.Hash().String():
		h.Count("rival: was stopped")
	case !isFork:
		h.Count("rival: valid, but no fork")
	default:
		h.Count("rival: fork")
		if _, err := then.Chain.Advance(p); err != nil ||
			h.d.Chain.Until(number).Ref().Hash != proofs[number-1].Hash() {
			return fmt.Errorf("the other branch of a fork is refused, or has changed this one: %v", err)
		}
	}
	return nil
}

// checkUnverifiedSource checks how many revisions a host adopts from a sender that it cannot authenticate. It must stop
// before the first revision that has to wait, and the last one that it adopts must not be one that stops another.
func (h *history) checkUnverifiedSource() error {
	has := 1 + h.Rand.IntN(len(h.by))
	want := has
	for i, by := range h.by[has:] {
		if by == model.ByStewards {
			want = has + i + 1
		} else if by != model.ByStop {
			break
		}
	}
	got := h.d.Chain.Until(uint64(has)).AdvanceUnverified(h.d.Chain.Proofs()[has:]).Ref().Revision
	if got != uint64(want) {
		return fmt.Errorf("of %v, AdvanceUnverified goes from revision %d to %d instead of %d", h.by, has, got, want)
	}
	return nil
}

// repeatsAKey reports whether one key signed twice. The model counts it once, and the product refuses the revision.
func repeatsAKey(s model.Signed) bool {
	var keys []string
	for _, signature := range s.Signatures {
		keys = append(keys, signature.Key)
	}
	slices.Sort(keys)
	return len(slices.Compact(keys)) < len(s.Signatures)
}
