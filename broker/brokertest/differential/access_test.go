package differential

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/brokertest/seeded"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
)

const accessCasesPerPolicy = 60

// accessWays lists every way to get access, and lists some twice so that they are drawn more often. Those are the ones
// that the roles for other ways seldom exercise.
var accessWays = append([]model.Way{model.WayFallback, model.WayExtension, model.WayAdminRole,
	model.WayEmergency, model.WayCommandsOnly}, model.AllWays...)

// TestAccessDecisionsMatchReferenceModelOnSmallSample is the start of
// TestAccessDecisionsMatchReferenceModelForEveryOutcome, which runs enough cases to reach every outcome.
func TestAccessDecisionsMatchReferenceModelOnSmallSample(t *testing.T) { compareAccessCases(t, 1200) }

// compareAccessCases compares what the product and the model allow. Each case has one request with its approvals. Some
// also have a host's token, or a message of an operator or a steward.
func compareAccessCases(t *testing.T, cases uint64) *seeded.Outcomes {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // cases make much garbage, and keep little
	history := seeded.Shared(accessCasesPerPolicy, accessHistory)
	return seeded.Run(t, cases, func(c *seeded.Case) error { return compareAccess(c, history(c)) })
}

func compareAccess(c *seeded.Case, history *generate.Deployment) error {
	d := history.Fork(c.Rand)
	newest := d.Chain.Ref().Revision
	a := &accessCase{Case: c, d: d.At(max(1+c.Rand.Uint64N(newest), 1+c.Rand.Uint64N(newest)))}
	err := a.compareGrant()
	if err == nil && a.chance(30) {
		err = a.compareAdmission()
	}
	if err == nil && a.chance(15) {
		err = a.compareAdminMessage()
	}
	if err != nil {
		return fmt.Errorf("%w\n%s", err, a.describe())
	}
	return nil
}

// accessHistory returns a deployment with up to six revisions. Each changes many roles, so that most requests signed
// under an older revision are for a role that has since changed.
func accessHistory(r *rand.Rand) *generate.Deployment {
	d := generate.New(r, func(doc *policy.Document) {
		pool := doc.Pools["app"]
		pool.Names = "edge*.example"
		pool.Keys = []statement.Key{generate.PlainKey("pool edge").Public}
		doc.Pools[edgeHost.Pool] = pool
		generate.CombineSettings(r, doc)
	})
	for revisions := 2 + r.Uint64N(4); d.Chain.Ref().Revision < revisions; {
		if generate.Chance(r, 15) {
			d.RemoveAndRestore()
			continue
		}
		doc, _ := d.RandomDraft(3)
		if generate.Chance(r, 10) && slices.ContainsFunc(doc.Operators, doc.HasSecurityKey) {
			doc.OperatorSecondFactor = policy.SecurityKey
		}
		for _, way := range model.AllWays {
			if name := statement.RoleName(way); doc.Roles[name].Admin == "" && generate.Chance(r, 50) {
				generate.EditRole(r, &doc, name)
			}
		}
		d.Revise(doc)
	}
	// Add keys that were fetched from the same URL under another CA. The product must ignore them, and the model never
	// sees them.
	sets := slices.Clone(d.Fetched)
	for _, set := range d.Fetched {
		sets = append(sets, policy.KeySet{From: policy.KeySource{URL: set.From.URL, CA: "another CA"},
			Keys: []idtoken.Key{generate.Provider("stranger").Public}})
	}
	d.Chain = d.Chain.WithKeys(sets)
	return d
}

type accessCase struct {
	*seeded.Case
	d *generate.Deployment // with the revisions that the verifier has

	flaws  []string          // the flaws in the messages being compared
	proofs []statement.Proof // the messages being compared
}

func (a *accessCase) chance(percent int) bool { return generate.Chance(a.Rand, percent) }

// earlier returns the deployment at a random revision up to the newest, as a signer may have known it.
func (a *accessCase) earlier() *generate.Deployment {
	return a.d.At(1 + a.Rand.Uint64N(a.d.Chain.Ref().Revision))
}

// agree counts a refusal, and returns an error unless product and model both allow or both refuse.
func (a *accessCase) agree(what string, err error, why model.Reason) error {
	a.countRefusal(err)
	switch {
	case err == nil && why != model.OK:
		return fmt.Errorf("%s: the product allows it, but the model refuses: %s", what, why)
	case err != nil && why == model.OK:
		return fmt.Errorf("%s: the model allows it, but the product refuses: %w", what, err)
	}
	return nil
}

func (a *accessCase) countRefusal(err error) {
	if err == nil {
		return
	}
	for reason := new(refusal.ReasonOf(err)); reason != nil && reason.Code != ""; reason = reason.Cause {
		a.Count("refused: " + string(reason.Code))
	}
}

// describe formats the case for a test failure: its flaws, its signed messages, and the requested role as each revision
// defines it.
func (a *accessCase) describe() string {
	var text strings.Builder
	fmt.Fprintf(&text, "flaws: %q\nverified under revision %d", a.flaws, a.d.Chain.Ref().Revision)
	for _, p := range a.proofs[:min(len(a.proofs), 8)] {
		fmt.Fprintf(&text, "\n%s\n\tsigned: %+v", p.Payload, a.d.Signed(p).Signatures)
	}
	var request statement.Request
	if len(a.proofs) > 0 && statement.DecodeStrict(a.proofs[0].Payload, &request) == nil {
		for revision := uint64(1); revision <= a.d.Chain.Ref().Revision; revision++ {
			doc, _ := a.d.Chain.At(revision)
			fmt.Fprintf(&text, "\nrole in revision %d: %+v", revision, doc.Roles[request.Role])
		}
	}
	return text.String()
}

// plan draws a request. For most cases it first chooses a flaw, and then looks for a plan that the flaw fits, so that a
// flaw of a rare feature is as frequent as any other.
func (a *accessCase) plan() *generate.Plan {
	then := a.earlier()
	flaw := generate.Pick(a.Rand, generate.Flaws...)
	isHonest := a.chance(28)
	if a.chance(9) {
		flaw = generate.Pick(a.Rand, generate.TimeFlaws...)
		isHonest = false
	}
	for tries := 0; ; tries++ {
		p := then.Honest(generate.Pick(a.Rand, accessWays...), generate.Moment(a.Rand))
		if p == nil {
			continue
		}
		for i := range p.Approvals {
			p.Approvals[i].Decision.Policy = generate.Pick(a.Rand, then, a.d).Chain.Ref()
		}
		if isHonest || tries > 120 {
			return p
		}
		if flaw.Apply(then, p) {
			a.flaws = []string{flaw.Name}
			a.Count("flaw: " + flaw.Name)
			if a.chance(12) {
				a.flaws = append(a.flaws, then.Spoil(p))
			}
			return p
		}
	}
}

func (a *accessCase) compareGrant() error {
	p := a.plan()
	dossier := a.d.Dossier(p)
	a.proofs = slices.Concat([]statement.Proof{dossier.Request}, dossier.Decisions, dossier.Certificates)
	got, err := broker.Prove(a.d.Chain, dossier)
	want, why := a.d.Model.Prove(a.d.GrantProof(dossier), a.d.Published())
	disagreement := a.agree("the grant", err, why)
	if disagreement == nil && a.chance(8) {
		disagreement = a.compareReader(dossier, p.Request.Policy.Revision)
	}
	if disagreement != nil || err != nil {
		return disagreement
	}
	a.countWays(p, want)
	return cmp.Or(compareGrantFields(got, want), a.compareHosts(p, got, want), a.compareUses(got, want),
		a.compareOwners(got, want), a.compareCertificate(p.Host, got, want),
		a.compareUnsignedChanges(p.Host, dossier, got),
		a.compareReplacedSignature(dossier), a.compareWhatHostsKeep(dossier, want))
}

func (a *accessCase) countWays(p *generate.Plan, g model.Grant) {
	a.Count("granted")
	for _, way := range g.Ways {
		a.Count("granted: " + string(way))
	}
	_, why := g.On(p.Host.Model(), g.From)
	_, isRelabelled := a.d.Chain.Current().ListedLabels(p.Host.Name)
	for way, isUsed := range map[string]bool{"sudo_from": g.Rights.SudoFrom != "", "groups": len(g.Rights.Groups) > 0,
		"on a host in a pool": why == model.OK && p.Host.Pool != "", "on a relabelled host": why == model.OK &&
			isRelabelled,
		"request under an older revision": p.Request.Policy != a.d.Chain.Ref()} {
		if isUsed {
			a.Count("granted: " + way)
		}
	}
}
