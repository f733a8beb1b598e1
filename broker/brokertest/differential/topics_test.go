//go:build slow

package differential

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Rules skip the revisions in which their topic did not change. This reads every revision, and expects the same answers.
func TestSkippingIrrelevantRevisionsMatchesReadingEveryRevision(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		d := generate.New(rand.New(rand.NewPCG(seed, 64)))
		docs := []*policy.Document{d.Chain.Current()}
		for range 30 {
			doc, _ := d.RandomDraft(2)
			d.Revise(doc)
			docs = append(docs, d.Chain.Current())
		}
		checkSpans(t, d.Chain, docs)
		checkOwners(t, d.Chain, docs)
	}
}

func checkSpans(t *testing.T, c policy.Chain, docs []*policy.Document) {
	same := func(read func(*policy.Document) any, topics ...policy.Topic) {
		next := uint64(1)
		for _, span := range c.Spans(1, topics...) {
			for ; next <= span.Last; next++ {
				if next < span.First || !reflect.DeepEqual(read(docs[next-1]), read(docs[span.Last-1])) {
					t.Errorf("%v: revision %d differs from its span %v", topics, next, span)
				}
			}
		}
		if next != c.Ref().Revision+1 {
			t.Errorf("%v: the spans end before revision %d", topics, next)
		}
	}
	same(func(d *policy.Document) any { return d.Brokers }, policy.TopicBrokers)
	same(func(d *policy.Document) any { return d.Breakglass }, policy.TopicBreakglass)
	same(func(d *policy.Document) any { return d.Pools }, policy.TopicPools)
	same(func(d *policy.Document) any { return []any{d.Issuers, d.Machines} }, policy.TopicIssuers)
	for host := range c.Current().LabelsByHost() {
		same(func(d *policy.Document) any { return d.LabelsOf(host, "", nil) }, policy.TopicLabels(host))
	}
	for user := range docs[0].People {
		same(func(d *policy.Document) any {
			return []bool{d.MayBe(statement.Operator, user), d.Steward(user), d.Blocker(user), d.SafeFromBlockers(user)}
		}, policy.TopicAdmins, policy.TopicBreakglass, policy.TopicUser(user))
		for role := range docs[0].Roles {
			same(func(d *policy.Document) any { return []any{d.Roles[role], d.People[user], d.EligibilityOf(user, role)} },
				policy.TopicRole(role), policy.TopicUser(user))
		}
	}
}

func checkOwners(t *testing.T, c policy.Chain, docs []*policy.Document) {
	owners := map[statement.Key]statement.Person{}
	lastListed := map[statement.Key]uint64{}
	accounts := map[statement.Account]bool{}
	since := map[statement.Person]uint64{}
	var cas []statement.Key
	for _, doc := range docs {
		cas = append(cas, doc.CAKeys()...)
		for user := range since {
			if _, isListed := doc.People[user]; !isListed {
				since[user] = 0
			}
		}
		for user, entry := range doc.People {
			if since[user] == 0 {
				since[user] = doc.Revision
			}
			accounts[entry.Account] = true
			for _, key := range slices.Concat(entry.Keys, entry.Passkeys) {
				owners[key] = user
				lastListed[key] = doc.Revision
			}
		}
	}
	delete(accounts, "")
	slices.Sort(cas)
	got := []any{c.LastOwners(), c.PeoplesAccounts(), c.AllCAKeys()}
	if want := []any{owners, slices.Sorted(maps.Keys(accounts)), slices.Compact(cas)}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	for key, want := range owners {
		if user, revision := c.LastOwner(key); user != want || revision != lastListed[key] || !slices.Contains(c.AllOwners(key), want) {
			t.Errorf("a key was last %s's in revision %d, not %s's in %d", want, lastListed[key], user, revision)
		}
	}
	for user, want := range since {
		if got := c.ListedSince(user); got != want {
			t.Errorf("%s is listed since revision %d, not %d", user, want, got)
		}
	}
}
