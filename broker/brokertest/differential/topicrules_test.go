package differential

import (
	"fmt"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/topictest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestGrantVerificationSkipsOnlyIrrelevantRevisions(t *testing.T) {
	// alice is eligible for ten minutes by name, and without an end as an engineer.
	d := brokertest.New(t, topictest.Role(func(r *policy.Role) {
		r.Dated = []policy.Eligibility{{Who: "alice", Until: brokertest.Now().Add(600)}}
	}))
	dossier := d.Dossier("alice", "db-admin", "db1", 3600, brokertest.Key(t), "bob")
	prove := func(c policy.Chain) any {
		g, err := broker.Prove(c, dossier)
		return []any{g, fmt.Sprint(err)}
	}
	topictest.Compare(d, prove,
		func(doc *policy.Document) { doc.Groups["engineers"] = []statement.Person{"erin"} },
		topictest.Role(func(r *policy.Role) { r.Eligible = []policy.Name{"erin"} }))
	topictest.Compare(d, prove, topictest.Role(func(r *policy.Role) {
		r.Longest = 300
		r.Default = 300
	}))
}

func TestVerificationOfSSOSessionSkipsOnlyIrrelevantRevisions(t *testing.T) {
	provider := brokertest.NewProvider(t, "corp")
	d := brokertest.New(t, provider.AddTo)
	zoe := d.Join(provider, "zoe")
	head := d.Head(statement.KindRequest, zoe)
	topictest.Compare(d, func(c policy.Chain) any {
		signIn, err := claims.Verify(c, head, signtest.Public(d.Keys[zoe]))
		return []any{signIn, fmt.Sprint(err)}
	}, func(doc *policy.Document) {
		issuer := provider.Issuer()
		issuer.Lasts = 3600
		doc.Issuers["corp"] = issuer
	})
}

func TestHostVerifyingAKeyBlockSkipsOnlyIrrelevantRevisions(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		brokertest.WithBlocker(doc)
		topictest.Custodians("bob", "c2", "c3")(doc)
	})
	blockBy := func(signer, of statement.Person) func(policy.Chain) any {
		keys := d.Chain.Current().People[of].Keys
		block := d.Sign(statement.Block{Head: d.Head(statement.KindBlock, signer), Of: of, Keys: keys, Why: "stolen"}, signer)
		return func(c policy.Chain) any {
			_, _, err := broker.CheckBlockOnHost(c, block, keys[0])
			return fmt.Sprint(err)
		}
	}
	newKeyFor := func(user statement.Person) topictest.Edit {
		return func(doc *policy.Document) {
			entry := doc.People[user]
			entry.Keys = []statement.Key{signtest.Public(signtest.Ed25519("new"))}
			doc.People[user] = entry
		}
	}
	topictest.Compare(d, blockBy("erin", "alice"), topictest.Operator)
	topictest.Compare(d, blockBy("mallory", "alice"), newKeyFor("mallory"))
	topictest.Compare(d, blockBy("mallory", "bob"), topictest.Custodians("c1", "c2", "c3"), newKeyFor("bob"))
}

func TestSearchForWhenGrantLastCoveredHostSkipsOnlyIrrelevantRevisions(t *testing.T) {
	d := brokertest.NewWithPools(t, nil).Deployment
	topictest.Compare(d, func(c policy.Chain) any {
		revisions := map[string]uint64{}
		for host, pool := range map[statement.HostName]statement.PoolName{"db1": "", "app-1": "app"} {
			for _, tier := range []string{"db", "web"} {
				g := broker.Grant{Role: "db-admin", Labels: map[string]string{"tier": tier}}
				revisions[string(host)+" "+tier] = broker.LastSelecting(c, 1, g.Scope, host, func(doc *policy.Document) map[string]string {
					return doc.LabelsOf(host, pool, map[string]string{"tier": "web"})
				})
			}
		}
		return revisions
	}, topictest.Selecting...)
}

func TestWarningAboutFormerOperatorsKeysSkipsOnlyIrrelevantRevisions(t *testing.T) {
	unpinned := func(c policy.Chain) any { return lint.UnpinnedKeys(c, c.Current()) }
	topictest.Compare(brokertest.New(t, nil), unpinned, topictest.Operator, topictest.Pins)
}

func TestLookupOfRecordingRetentionSkipsOnlyIrrelevantRevisions(t *testing.T) {
	d := brokertest.New(t, nil)
	edits := []topictest.Edit{topictest.Recordings(30), topictest.Recordings(10)}
	topictest.Compare(d, func(c policy.Chain) any { return c.KeepRecordings() }, edits...)
	topictest.Compare(d, func(c policy.Chain) any { return c.LongestKeepRecordings() }, edits...)
}

func TestCheckpointVerificationSkipsOnlyIrrelevantRevisions(t *testing.T) {
	d := brokertest.New(t, nil)
	head := statement.LogHead{Size: 1, Root: statement.Hash{1}}
	text, err := logtree.Sign(logtree.Checkpoint{Deployment: d.Chain.Deployment(), LogHead: head, State: statement.Hash{1}}, d.LogKey)
	if err != nil {
		t.Fatal(err)
	}
	topictest.Compare(d, func(c policy.Chain) any {
		_, err := verifylog.OpenCheckpoint(c, text)
		return fmt.Sprint(err)
	}, func(doc *policy.Document) {
		b1 := doc.Brokers["b1"]
		b1.Log = signtest.Public(signtest.Ed25519("new"))
		doc.Brokers["b1"] = b1
	})
}
