package policy

import (
	"slices"
	"testing"

	"pim-ssh/broker/statement"
)

// withReturningUser returns five revisions. The engineer ivan is added in revision 2, removed in 3, and added again in
// 4. Revision 5 changes his account.
func withReturningUser(t *testing.T) Chain {
	withIvan := example()
	withIvan.People["ivan"] = person("ivan")
	withIvan.Groups["engineers"] = append(withIvan.Groups["engineers"], "ivan")

	c := genesis(t, example(), "dave")
	for _, doc := range []Document{withIvan, example(), withIvan} {
		c = advance(t, c, doc, "dave")
	}
	changeAt(withIvan.People, "ivan", func(p *PersonEntry) { p.Account = "ivan2" })
	return advance(t, c, withIvan, "dave")
}

func TestPolicyHistoryFindsTheRevisionThatLastAddedAUser(t *testing.T) {
	c := withReturningUser(t)
	for newest, want := range map[uint64]uint64{1: 0, 2: 2, 3: 0, 4: 4, 5: 4} {
		if got := c.Until(newest).ListedSince("ivan"); got != want {
			t.Errorf("under revision %d: got %d, want %d", newest, got, want)
		}
	}
	if got := c.FirstListed(key("ivan")); got != 2 {
		t.Errorf("his key was first listed in revision %d, want 2", got)
	}
	if got := c.AllAccountOwners(""); len(got) != 0 {
		t.Errorf("the removal gave the empty account to %v", got)
	}
}

func TestChangingOneGroupMemberIsNotTrackedAsAChangeToTheOthers(t *testing.T) {
	got := withReturningUser(t).Spans(2, TopicUser("alice"))
	if want := []RevisionSpan{{2, 5}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRemovingAllLabelsOfAHostIsTrackedAsAChangeToThatHost(t *testing.T) {
	doc := example()
	doc.HostLabels = []HostLabels{{Hosts: []statement.HostName{"db1"}}}
	c := advance(t, genesis(t, example(), "dave"), doc, "dave")
	if got := c.Spans(1, TopicLabels("db1")); len(got) != 2 {
		t.Errorf("got %v, want two spans", got)
	}
}

func TestEachVersionOfAPolicySettingIsListedOnceNewestFirst(t *testing.T) {
	chain := withReturningUser(t)
	for name, c := range map[string]struct {
		from, stopAt uint64
		want         []uint64
	}{
		"from the start":          {0, 0, []uint64{5, 4, 3, 2, 1}},
		"from the newest":         {5, 0, []uint64{5}},
		"from a future revision":  {6, 0, nil},
		"stopped at the newest":   {1, 5, []uint64{5}},
		"stopped at an older one": {1, 4, []uint64{5, 4}},
	} {
		var got []uint64
		for doc := range chain.Versions(c.from, TopicUser("ivan")) {
			got = append(got, doc.Revision)
			if doc.Revision == c.stopAt {
				break
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
