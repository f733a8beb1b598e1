package cluster

import (
	"encoding/binary"
	"encoding/json/v2"
	"errors"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

// TestStartupLoadsLatestPolicyEvenIfCacheIsStaleOrDamaged adopts a second policy, and reads what the disk of the
// stopped broker says: as it was kept, with what was kept lost, altered, or older than the events.
func TestStartupLoadsLatestPolicyEvenIfCacheIsStaleOrDamaged(t *testing.T) {
	for name, harm := range map[string]func(*knownPolicies, []byte) error{
		"as it was kept":   func(*knownPolicies, []byte) error { return nil },
		"nothing was kept": func(p *knownPolicies, _ []byte) error { return p.store.Set(policiesKey, []byte("{}")) },
		"what was kept altered": func(p *knownPolicies, kept []byte) error {
			return p.store.(storage.FailStopValues).StableStore.(storage.CheckedValues).StableStore.Set(policiesKey,
				append(kept, 1))
		},
		"what was kept is half": func(p *knownPolicies, kept []byte) error {
			return p.store.Set(policiesKey, kept[:len(kept)/2])
		},
		"kept by 0.4.0": func(p *knownPolicies, kept []byte) error {
			data, err := json.Marshal(map[string]any{"read": binary.BigEndian.Uint64(kept), "policies": p.chain.Proofs()})
			return errors.Join(err, p.store.Set(policiesKey, data))
		},
		"kept before the second": func(p *knownPolicies, _ []byte) error {
			return p.store.Set(policiesKey, append(binary.BigEndian.AppendUint64(nil, 1), policy.Save(p.chain.Until(1))...))
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newSingleNode(t)
			current := l.deployment.Chain.Current()
			if _, err := l.propose(l.deployment.SignPolicy(l.deployment.Chain.Next(*current, current.Expires+1),
				"dave")); err != nil {
				t.Fatal(err)
			}
			for range 3 {
				l.propose(l.refusal())
			}
			l.node.savePolicies()
			kept, err := l.node.policies.store.Get(policiesKey)
			if err != nil {
				t.Fatal(err)
			}
			if err := harm(l.node.policies, kept); err != nil {
				t.Fatal(err)
			}
			l.close()
			store, err := storage.OpenRaft(l.dir, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer store.Close()
			log, err := storage.OpenEvents(l.dir)
			if err != nil {
				t.Fatal(err)
			}
			defer log.Close()
			p := &knownPolicies{store: storage.CheckedValues{StableStore: store}, chain: l.deployment.Chain}
			if err := p.catchUp(log); err != nil {
				t.Fatal(err)
			}
			if revision := p.newest().Ref().Revision; revision != 2 {
				t.Errorf("it knows policy %d", revision)
			}
		})
	}
}

// TestPoliciesWithoutStewardsSignaturesAreIgnored has an owned broker show revisions of its own making, and a right one
// after them.
func TestPoliciesWithoutStewardsSignaturesAreIgnored(t *testing.T) {
	world := brokertest.New(t, nil)
	next := func(edit func(*policy.Document), by statement.Person) statement.Proof {
		doc := world.Chain.Next(*world.Chain.Current(), world.Chain.Current().Expires)
		edit(&doc)
		return world.SignPolicy(doc, by)
	}
	right := next(func(*policy.Document) {}, "dave")
	for name, proofs := range map[string][]statement.Proof{
		"signed by no steward":         {next(func(*policy.Document) {}, "mallory"), right},
		"of a number further on":       {next(func(d *policy.Document) { d.Revision = 3 }, "dave"), right},
		"another deployment's":         {brokertest.New(t, nil).Chain.Proofs()[0], right},
		"no policy at all":             {world.SignRequest("alice", "web-deploy", "web1", 60, world.Keys["alice"], nil), right},
		"nothing but what is known":    world.Chain.Proofs(),
		"nothing, for which it is not": nil,
	} {
		p := &knownPolicies{chain: world.Chain}
		_ = p.learn(proofs)
		if revision := p.newest().Ref().Revision; revision != 1 {
			t.Errorf("%s: it knows policy %d", name, revision)
		}
	}
	p := &knownPolicies{chain: world.Chain}
	if err := p.learn([]statement.Proof{world.Chain.Proofs()[0], right}); err != nil || p.newest().Ref().Revision != 2 {
		t.Errorf("the right one: %v", err)
	}
}

// newDelayedDeployment returns a deployment whose policy delays new revisions by an hour, and a signed revision that is
// subject to that delay.
func newDelayedDeployment(t *testing.T) (*brokertest.Deployment, statement.Proof) {
	world := brokertest.New(t, nil)
	world.AdoptPolicy(world.SignPolicy(world.NextPolicy(func(doc *policy.Document) {
		doc.V = policy.Version
		doc.Breakglass = world.Custodians(3600)
		doc.Stewards.Delay = 3600
	}), "dave"))
	return world, world.SignPolicy(world.NextPolicy(addAuditor), "dave")
}

func addAuditor(doc *policy.Document) { doc.Auditors = append(doc.Auditors, "mallory") }

func TestBrokerLearnsPolicyFromAPeerDespiteACancelledOrDelayedRevision(t *testing.T) {
	world, stopped := newDelayedDeployment(t)
	p := &knownPolicies{chain: world.Chain}
	world.AdoptPolicy(world.SignPolicy(world.Chain.Stop(stopped.Hash()), "dave"))
	next := world.NextPolicy(addAuditor)
	err := p.learnFromPeer(append(world.Chain.Proofs(), world.SignPolicy(next, "c1", "c2")))
	if !errors.Is(err, policy.ErrAnnounced) || p.newest().Ref() != world.Chain.Ref() {
		t.Errorf("past a stop, up to the custodians' revision: revision %d, %v", p.newest().Ref().Revision, err)
	}
	delayed := world.SignPolicy(next, "dave")
	if err := p.learnFromPeer([]statement.Proof{delayed}); err != nil || p.newest().Ref().Hash != delayed.Hash() {
		t.Errorf("past the stewards' delayed revision: revision %d, %v", p.newest().Ref().Revision, err)
	}
}

func TestBrokerDiscardsARevisionFromAPeerOnceAStewardHasCancelledIt(t *testing.T) {
	world, waiting := newDelayedDeployment(t)
	store, err := storage.OpenRaft(t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	p := &knownPolicies{store: store, chain: world.Chain}
	if err := errors.Join(p.learnFromPeer([]statement.Proof{waiting}), p.save(world.Chain, 1)); err != nil {
		t.Fatal(err)
	}
	if p.newest().Ref().Hash != waiting.Hash() {
		t.Error("a log that is only behind has undone what the peer sent")
	}
	world.AdoptPolicy(world.SignPolicy(world.Chain.Stop(waiting.Hash()), "dave"))
	if err := p.save(world.Chain, 2); err != nil || p.newest().Ref() != world.Chain.Ref() {
		t.Errorf("the broker still has the stopped revision: %v", err)
	}
}
