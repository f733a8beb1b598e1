package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func setTier(name statement.HostName, tier string) func(*policy.Document) {
	return func(doc *policy.Document) {
		doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{name}, Labels: map[string]string{"tier": tier}}}
	}
}

func (dep *deployment) wantTier(name statement.HostName, want string) {
	dep.t.Helper()
	for _, state := range []*State{dep.state, dep.fromSnapshot()} {
		if host, _ := state.Host(name); host.Labels["tier"] != want {
			dep.t.Fatalf("%s has the labels %v, want tier=%s", name, host.Labels, want)
		}
	}
}

func TestBrokersUseHostLabelsFromPolicyOverEnrolledOnes(t *testing.T) {
	dep := newDeploymentUnder(t, 6)
	dep.wantRulesTooOld(dep.signRevision(setTier("db1", "web")))
	dep.accept(dep.signRulesRaise("dave", 7))
	dep.accept(dep.signRevision(setTier("db1", "web")))
	dep.wantTier("db1", "web")
	dep.refuse(broker.Denied, dep.signRequest("alice", "db-admin", "db1"))
	dep.accept(dep.signRequest("alice", "web-deploy", "db1"))

	dep.accept(dep.signRevision(setTier("later", "db")))
	dep.wantTier("db1", "db")
	dep.accept(dep.signEnrolment("later", "web"))
	dep.wantTier("later", "db")
}

// A host keeps its old labels, and with them a grant by label, while it is cut off or too old to read the revision.
func TestGrantEndIsUnconfirmedUntilRelabelledHostReportsIt(t *testing.T) {
	dep := newDeployment(t)
	dep.accept(dep.signRevision(changeRole("web-deploy", func(r *policy.Role) { r.ByLabel = true })))
	request := dep.draftRequest("alice", "web-deploy", "web1")
	request.Hosts = nil
	request.Labels = map[string]string{"tier": "web"}
	p := dep.sign(request, key("alice"))
	dep.accept(p)
	underOldPolicy := dep.signRefusalReport("web1", 1)
	dep.accept(dep.signRevision(setTier("web1", "db")))
	dep.accept(dep.signEnd("dave", statement.Revoke, p))
	dep.wantUnconfirmed(p, "web1 enrolled")
	dep.accept(underOldPolicy)
	dep.wantUnconfirmed(p, "web1 enrolled")
	dep.accept(dep.signRefusalReport("web1", 2))
	dep.wantUnconfirmed(p, "web1 enrolled") // its labels can change back
	dep.accept(dep.signEnded("web1", p))
	dep.wantUnconfirmed(p, "")
}
