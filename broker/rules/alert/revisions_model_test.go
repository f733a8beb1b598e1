//go:build slow

package alert

import (
	"encoding/json/v2"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/brokertest/seeded"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

var (
	randomUsers = []statement.Person{"alice", "erin", "sre"}
	randomHosts = []statement.HostName{"db1", "web1"}
	randomTimes = []statement.Time{monday + day, monday + 2*day, monday + 3*day}
)

func randomZone(r *rand.Rand) map[string]string {
	return map[string]string{"zone": generate.Pick(r, "a", "b")}
}

func randomEligibility(r *rand.Rand, hosts ...*policy.Selector) []policy.Eligibility {
	e := policy.Eligibility{
		Who:   generate.Pick[policy.Name](r, "alice", "erin", "owners"),
		From:  generate.Pick(r, 0, 0, randomTimes[0]),
		Until: generate.Pick(r, randomTimes[1:]...),
		Hosts: generate.Pick(r, append(hosts, nil, &policy.Selector{Names: randomHosts[r.IntN(2):][:1]})...),
	}
	return []policy.Eligibility{e}[:min(r.IntN(5), 1)]
}

// rootSettings generate random policy edits. Each changes one setting that decides who gets root without approval.
var rootSettings = []func(*rand.Rand) edit{
	func(r *rand.Rand) edit {
		entries := randomEligibility(r, &policy.Selector{Labels: randomZone(r)})
		return changeRole("instant", func(role *policy.Role) { role.Dated = entries })
	},
	func(r *rand.Rand) edit {
		entries := randomEligibility(r)
		return changeRole("root", func(role *policy.Role) { role.Active = entries })
	},
	func(r *rand.Rand) edit {
		names := generate.Pick(r, []policy.Name{"sres"}, []policy.Name{"sre"}, []policy.Name{"erin", "sres"})
		return changeRole("instant", func(role *policy.Role) { role.Eligible = names })
	},
	func(r *rand.Rand) edit {
		hosts := generate.Pick(r, policy.Selector{Any: true}, policy.Selector{Labels: randomZone(r)}, policy.Selector{Names: randomHosts[:1]})
		return changeRole("instant", func(role *policy.Role) { role.Hosts = hosts })
	},
	func(r *rand.Rand) edit {
		return func(doc *policy.Document) { doc.Groups["sres"] = []statement.Person{generate.Pick(r, randomUsers...)} }
	},
	func(r *rand.Rand) edit {
		return func(doc *policy.Document) {
			doc.Groups["owners"] = []statement.Person{generate.Pick(r, randomUsers...)}
		}
	},
	func(r *rand.Rand) edit {
		return func(doc *policy.Document) {
			doc.HostLabels = []policy.HostLabels{{Hosts: randomHosts[r.IntN(2):][:1], Labels: randomZone(r)}}
		}
	},
}

func TestRevisionThatWidensRootAccessWithoutApprovalIsNeverRatedRoutine(t *testing.T) {
	outcomes := seeded.Run(t, 1000, func(c *seeded.Case) error {
		var settings []edit
		for _, choose := range rootSettings {
			settings = append(settings, choose(c.Rand))
		}
		r := newLogWithStewards(t, 10, settings...)
		r.reportReady("web1")
		before := r.deployment.Chain.Current()
		signers := []statement.Person{"dave", "gwen"}[:1+c.Rand.IntN(2)]
		r.reviseBy(generate.Pick(c.Rand, rootSettings...)(c.Rand), signers...)

		isRoutine := len(r.open(policy.PolicyChange)) == 0
		gain := gainedRoot(modelOf(t, before), modelOf(t, r.deployment.Chain.Current()))
		c.Count(fmt.Sprintf("routine: %t, more root: %t", isRoutine, gain != ""))
		if isRoutine && gain != "" {
			return fmt.Errorf("a routine revision gives %s", gain)
		}
		return nil
	})
	outcomes.Require(t, 10, "routine: true, more root: false", "routine: false, more root: true")
}

func modelOf(t *testing.T, doc *policy.Document) (p *model.Policy) {
	data, err := json.Marshal(doc)
	if err == nil {
		err = json.Unmarshal(data, &p)
	}
	if err != nil {
		t.Error(err)
	}
	return p
}

// gainedRoot looks for a user, host and time for which after gives root without approval and before does not. It
// describes the first that it finds, or returns "".
func gainedRoot(before, after *model.Policy) string {
	for _, user := range randomUsers {
		for _, name := range randomHosts {
			for _, at := range slices.Concat(randomTimes, []statement.Time{monday}) {
				gives := func(p *model.Policy) bool {
					return p.GivesRootAlone(string(user), model.Host{Name: string(name)}, model.Time(at))
				}
				if gives(after) && !gives(before) {
					return fmt.Sprintf("%s root on %s at %s", user, name, at)
				}
			}
		}
	}
	return ""
}
