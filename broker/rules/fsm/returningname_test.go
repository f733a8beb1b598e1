package fsm

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/topictest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// listYann adopts a revision that lists yann with the named key, or that does not list him if the name is "".
func (dep *deployment) listYann(held string) {
	dep.t.Helper()
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		delete(doc.People, "yann")
		if held != "" {
			doc.People["yann"] = policy.PersonEntry{Keys: []statement.Key{publicKeyOf(held)}, Account: "yann"}
		}
	}))
}

// enrolYann enrols a first TOTP secret, which brokers refuse if yann already has one.
func (dep *deployment) enrolYann(held string) {
	dep.t.Helper()
	dep.accept(dep.sign(statement.Factor{Head: dep.head(statement.KindFactor, "yann"), Action: statement.EnrolFactor,
		Sealed: []byte("sealed"), First: "123456"}, key(held)), withChecks(rightCode(100)))
}

func TestUserAddedAgainKeepsTOTPSecretOnlyIfTheyHaveAFormerKey(t *testing.T) {
	for name, c := range map[string]struct {
		keys  []string // in each revision after the enrolment with "laptop"
		keeps bool
	}{
		"the user returns":                     {[]string{"", "laptop"}, true},
		"the user returns with an earlier key": {[]string{"desktop", "", "laptop"}, true},
		"the user replaces their key":          {[]string{"desktop"}, true},
		"another user gets the name":           {[]string{"", "desktop"}, false},
		"another user gets it much later":      {[]string{"", "", "", "desktop"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			for _, rules := range []int{10, 11} {
				dep := newDeploymentUnder(t, 10)
				dep.listYann("laptop")
				dep.enrolYann("laptop")
				last := len(c.keys) - 1
				for _, held := range c.keys[:last] {
					dep.listYann(held)
				}
				if rules == 11 {
					dep.accept(dep.signRulesRaise("dave", 11))
				}
				dep.reload()
				dep.listYann(c.keys[last])

				sealed, _ := dep.state.SealedSeed("yann")
				if want := c.keeps || rules == 10; (sealed != nil) != want {
					t.Errorf("rules %d: has a secret: %t, want %t", rules, sealed != nil, want)
				} else if !want {
					dep.enrolYann(c.keys[last])
				}
			}
		})
	}
}

func TestFormerKeyLookupSkipsOnlyIrrelevantRevisions(t *testing.T) {
	d := brokertest.New(t, nil)
	old := d.Chain.Current().People["mallory"].Keys
	topictest.Compare(d, func(c policy.Chain) any { return lastUserHeld(c, "mallory", old) },
		func(doc *policy.Document) {
			doc.People["mallory"] = policy.PersonEntry{Keys: []statement.Key{publicKeyOf("new")}, Account: "mallory"}
		},
		func(doc *policy.Document) { delete(doc.People, "mallory") })
}
