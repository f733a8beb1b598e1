package policyfile

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/statement"
)

// withPool returns the next revision of the policy, with change applied to the pool app.
func withPool(p *brokertest.Pools, change func(*policy.Pool)) *policy.Document {
	doc := p.NextPolicy(func(doc *policy.Document) {
		pool := doc.Pools["app"]
		change(&pool)
		doc.Pools["app"] = pool
	})
	return &doc
}

func TestPoolsAreWrittenAndReadBack(t *testing.T) {
	doc := brokertest.NewWithPools(t, nil).Chain.Current()
	file, err := Parse("policy.yaml", []byte(Write(doc)))
	if err != nil {
		t.Fatal(err)
	}
	if changes := Difference(doc, &file.Document); len(changes) > 0 || len(file.Document.Pools) != 2 || file.Document.MinVersion() != 5 {
		t.Errorf("version %d, %d pools: %q", file.Document.MinVersion(), len(file.Document.Pools), changes)
	}
}

func TestInvalidPoolsAreRefused(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	for _, pattern := range []policy.NamePattern{"*", "app", "app-*-eu", "a.b*", "app-**", "App-*", "app-*.", "app-*.*"} {
		if err := withPool(p, func(pool *policy.Pool) { pool.Names = pattern }).Check(); err == nil {
			t.Errorf("%s is a pattern", pattern)
		}
	}
	for want, change := range map[string]func(*policy.Pool){
		"overlaps w*":        func(pool *policy.Pool) { pool.Names = "w*" },
		"overlaps web-eu-*":  func(pool *policy.Pool) { pool.Names = "web-eu-*" },
		"networks: is empty": func(pool *policy.Pool) { pool.Networks = nil },
		"is not a network":   func(pool *policy.Pool) { pool.Networks = []string{"10.1.0.1/16"} },
		"between 1 and":      func(pool *policy.Pool) { pool.Most = 0 },
		"between 30s and":    func(pool *policy.Pool) { pool.Silence = 5 },
		"exactly one of by":  func(pool *policy.Pool) { pool.By = "web-vm" },
		"not listed under mac": func(pool *policy.Pool) {
			pool.By = "dave"
			pool.Keys = nil
		},
		"requires instance": func(pool *policy.Pool) {
			pool.By = "web-vm"
			pool.Keys = nil
		},
		"is a key of dave": func(pool *policy.Pool) { pool.Keys = p.Chain.Current().People["dave"].Keys },
		"or a broker":      func(pool *policy.Pool) { pool.Keys = []statement.Key{p.Chain.Current().Brokers["b1"].CA} },
	} {
		if err := withPool(p, change).Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if err := withPool(p, func(pool *policy.Pool) { pool.Names = "web-*.example.org" }).Check(); err != nil {
		t.Error(err)
	}
}

func TestPolicyDiffDescribesEffectOfPoolChanges(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	next := withPool(p, func(pool *policy.Pool) {
		pool.Networks = []string{"0.0.0.0/0"}
		pool.Labels["tier"] = "db"
		pool.Keys = nil
		pool.By = "web-vm"
		pool.Instance = "id"
	})
	delete(next.Pools, "web")
	told := strings.Join(Difference(p.Chain.Current(), next), "\n") + lint.Risks(next, brokertest.Now()).Error()
	for _, want := range []string{
		"pool app gives its hosts the labels tier=db, was the labels tier=web: this includes hosts that are already enrolled",
		"pool app is in the networks 0.0.0.0/0, was 127.0.0.0/8: hosts that no longer match are removed",
		"may no longer enrol hosts in pool app", "workload identity web-vm may enrol hosts in pool app", "pool web is removed",
		"pools.app.networks.0.0.0.0/0: matches every address",
	} {
		if !strings.Contains(told, want) {
			t.Errorf("want %q in:\n%s", want, told)
		}
	}
}
