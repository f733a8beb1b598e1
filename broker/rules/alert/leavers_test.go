package alert

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestAlertAboutRemovedUserSaysIfTheyAreNotBlocked(t *testing.T) {
	for _, c := range []struct {
		rules int
		lifts []bool // of each earlier block
		want  bool
	}{{9, nil, false}, {10, nil, true}, {10, []bool{false}, false}, {10, []bool{false, true}, true}} {
		r := newTestLog(t, nil).underRules(c.rules)
		for _, lift := range c.lifts {
			block := statement.Block{Of: "mallory", Keys: r.Policy.People["mallory"].Keys, Lift: lift}
			r.Add(&event.KeysBlocked{Person: "dave", Of: block.Of, Proof: brokertest.Unsigned(block)})
		}
		r.revise(leaves("mallory"))
		if text := r.alerts(policy.PolicyChange)[0].Text; strings.HasSuffix(text, "removed, not blocked: mallory") != c.want {
			t.Errorf("%+v: the alert says %q", c, text)
		}
	}
}

func TestAlertAboutBlockedSSOUserSaysIfTheSubjectIsNotTheirs(t *testing.T) {
	for subject, want := range map[string]bool{"id-zoe": false, "mistyped": true} {
		provider := brokertest.NewProvider(t, "corp")
		r := newTestLog(t, provider.AddTo).underRules(10)
		zoe := r.deployment.Join(provider, "zoe")
		r.Add(&event.RequestFiled{Person: zoe, Role: "db-admin", Proof: r.deployment.SignRequest(zoe, "db-admin", "db1", 600, brokertest.Key(t), nil)})
		block := statement.SubjectBlock{Of: zoe, Issuer: "corp", Subject: subject}
		r.Add(&event.SubjectBlocked{Person: "dave", Of: zoe, Proof: brokertest.Unsigned(block)})
		if text := r.alerts(policy.KeyBlock)[0].Text; strings.HasPrefix(text, "the block missed") != want {
			t.Errorf("after a block of %s, the alert says %q", subject, text)
		}
	}
}

// withBlocker returns a policy edit that adds the identity provider corp and the blocker hr.
func withBlocker(t *testing.T) edit {
	return func(doc *policy.Document) {
		brokertest.NewProvider(t, "corp").AddTo(doc)
		doc.People["hr"] = policy.PersonEntry{Keys: []statement.Key{keyOf("hr")}}
		doc.Blockers = []statement.Person{"hr"}
	}
}

func (r *testLog) blockSubject(by, of statement.Person, subject string) {
	r.Add(&event.SubjectBlocked{Person: by, Of: of,
		Proof: brokertest.Unsigned(statement.SubjectBlock{Of: of, Issuer: "corp", Subject: subject})})
}

func TestBlockerLeavesNoOpenAlertUnlessItBlocksTheWrongSubject(t *testing.T) {
	for name, c := range map[string]struct {
		rules   int
		by      statement.Person
		subject string
		open    int
	}{
		"by a blocker":            {10, "hr", "id-zoe", 0},
		"under rules 9":           {9, "hr", "id-zoe", 1},
		"by an operator":          {10, "dave", "id-zoe", 1},
		"it missed":               {10, "hr", "mistyped", 1},
		"a listed user's subject": {10, "hr", "id-alice", 1},
	} {
		provider := brokertest.NewProvider(t, "corp")
		r := newTestLog(t, func(doc *policy.Document) {
			withBlocker(t)(doc)
			doc.Issuers["corp"] = provider.Issuer()
		}).underRules(c.rules)
		zoe := r.deployment.Join(provider, "zoe")
		if c.subject != "id-alice" {
			r.Add(&event.RequestFiled{Person: zoe, Role: "db-admin", Proof: r.deployment.SignRequest(zoe, "db-admin", "db1", 600, brokertest.Key(t), nil)})
		}
		r.blockSubject(c.by, zoe, c.subject)
		if all, open := r.alerts(policy.KeyBlock), r.open(policy.KeyBlock); len(all) != 1 || len(open) != c.open {
			t.Errorf("%s: got %+v, want one alert and %d open", name, all, c.open)
		}
	}
}

func TestARevisionThatRemovesBlockedKeysClosesTheAlert(t *testing.T) {
	replacesKeys := func(name statement.Person) edit {
		return func(doc *policy.Document) {
			user := doc.People[name]
			user.Keys = []statement.Key{keyOf("new laptop")}
			doc.People[name] = user
		}
	}
	for name, c := range map[string]struct {
		rules  int
		of     statement.Person
		change edit
		open   int
		closer uint64
	}{
		"a leaver":                    {10, "mallory", leaves("mallory"), 0, 2},
		"a leaver under rules 9":      {9, "mallory", leaves("mallory"), 0, 0},
		"a lost laptop":               {10, "mallory", replacesKeys("mallory"), 0, 2},
		"a lost laptop under rules 9": {9, "mallory", replacesKeys("mallory"), 1, 0},
		"the blocked key stays":       {10, "mallory", addsKey("mallory"), 1, 0},
		"a steward's lost laptop":     {10, "gwen", replacesKeys("gwen"), 1, 0},
	} {
		r := newLogWithStewards(t, c.rules)
		r.Add(&event.KeysBlocked{Person: "dave", Of: c.of,
			Proof: brokertest.Unsigned(statement.Block{Of: c.of, Keys: r.Policy.People[c.of].Keys})})
		r.revise(c.change)
		if a := r.alerts(policy.KeyBlock)[0]; len(r.open(policy.KeyBlock)) != c.open || a.ClosedBy.Revision != c.closer {
			t.Errorf("%s: %+v", name, a)
		}
	}
}
