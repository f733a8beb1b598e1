package fsm

import (
	"maps"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
)

// The oracle is the full check of the token, which brokers of 0.3.0 make for every host.
func TestRevisionRechecksOnlyPoolTokensThatItAffects(t *testing.T) {
	changeMachine := func(change func(*policy.Machine)) func(*policy.Document) {
		return func(doc *policy.Document) {
			if machine, listed := doc.Machines["web-vm"]; listed {
				change(&machine)
				doc.Machines = map[statement.Person]policy.Machine{"web-vm": machine}
			}
		}
	}
	for name, change := range map[string]func(*policy.Document){
		"more hosts":         changePool(func(p *policy.Pool) { p.Most++ }),
		"a smaller network":  changePool(func(p *policy.Pool) { p.Networks = []string{"10.1.0.0/24"} }),
		"another network":    changePool(func(p *policy.Pool) { p.Networks = []string{"10.2.0.0/16"} }),
		"a narrower pattern": changePool(func(p *policy.Pool) { p.Names = "web-i-*" }),
		"another pattern":    changePool(func(p *policy.Pool) { p.Names = "app-*" }),
		"other claims":       changeMachine(func(m *policy.Machine) { m.Claims = map[string]string{"sub": "db"} }),
		"longer sessions":    changeMachine(func(m *policy.Machine) { m.Lasts *= 2 }),
		"another provisioning key": changePool(func(p *policy.Pool) {
			p.Keys = []statement.Key{publicKeyOf("vm")}
			p.By = ""
			p.Instance = ""
		}),
		"another claim for the name": changePool(func(p *policy.Pool) {
			if p.By != "" {
				p.Instance = "sub"
			}
		}),
		"another provider": func(doc *policy.Document) {
			if cloud, listed := doc.Issuers["cloud"]; listed {
				cloud.URL += "/other"
				doc.Issuers = map[statement.IssuerName]policy.Issuer{"cloud": cloud}
			}
		},
		"a user with the instance's key": func(doc *policy.Document) {
			doc.People = maps.Clone(doc.People)
			doc.People["zoe"] = policy.PersonEntry{Account: "zoe", Keys: []statement.Key{publicKeyOf("vm")}}
		},
	} {
		byKey := newPool(t)
		byKey.accept(byKey.signPoolEnrolment("web-i-1", "vm"), fromPool)
		byCloud, cloud := newCloudPool(t)
		token := byCloud.sign(byCloud.draftCloudToken(cloud, nil), key("vm"))
		byCloud.accept(byCloud.signEnrolmentWith("web-i-1", "vm", token), fromPool)
		for kind, dep := range map[string]*deployment{"key": byKey, "cloud": byCloud} {
			h := dep.state.hosts.at("web-i-1")
			before := dep.state.Chain()
			dep.accept(dep.signRevision(change))
			after := dep.state.Chain()
			_, err := hostverify.VerifyToken(after, bodyOf[statement.Enrolment](h.Enrolment).Token)
			if skipped := unaffectedHosts(before, after.Current(), "web")(h); skipped != (err == nil) {
				t.Errorf("%s, in a %s pool: skipped is %t, and the full check says %v", name, kind, skipped, err)
			}
		}
	}
}
