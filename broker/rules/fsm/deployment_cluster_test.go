package fsm

import (
	"maps"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// disk returns a disk ID that is derived from the name.
func disk(name string) statement.Disk {
	return statement.Disk(statement.HashOf([]byte("disk of " + name)).String()[:32])
}

// listBrokers returns a policy edit that lists exactly these brokers.
func listBrokers(t tester, names ...statement.BrokerName) func(*policy.Document) {
	return func(doc *policy.Document) {
		doc.Brokers = map[statement.BrokerName]policy.Broker{}
		for _, name := range names {
			doc.Brokers[name] = policy.Broker{Address: string(name) + ":7443",
				Identity: publicKeyOf(string(name) + " identity"), CA: publicKeyOf(string(name) + " ca"),
				Log: publicKeyOf(string(name) + " log")}
		}
	}
}

func (dep *deployment) draftClusterChange(person statement.Person, action statement.ClusterChange) statement.Cluster {
	return statement.Cluster{Head: dep.head(statement.KindCluster, person), Action: action}
}

func (dep *deployment) signBrokerAdded(person statement.Person, name statement.BrokerName, disk statement.Disk,
	watching bool) statement.Proof {
	dep.t.Helper()
	c := dep.draftClusterChange(person, statement.AddBroker)
	c.Broker = name
	c.Disk = disk
	c.Watching = watching
	return dep.sign(c, key(string(person)))
}

func (dep *deployment) signBrokerRemoved(person statement.Person, name statement.BrokerName,
	disk statement.Disk) statement.Proof {
	dep.t.Helper()
	c := dep.draftClusterChange(person, statement.RemoveBroker)
	c.Broker = name
	c.Disk = disk
	return dep.sign(c, key(string(person)))
}

func (dep *deployment) signRulesRaise(person statement.Person, rules int) statement.Proof {
	dep.t.Helper()
	c := dep.draftClusterChange(person, statement.SetRulesVersion)
	c.Rules = rules
	return dep.sign(c, key(string(person)))
}

// newFourBrokers is like newDeployment, but its policy lists the brokers b1 to b4. b1 founded the cluster.
func newFourBrokers(t tester) *deployment {
	t.Helper()
	dep := newDeployment(t)
	dep.accept(dep.signRevision(listBrokers(t, "b1", "b2", "b3", "b4")))
	return dep
}

// memberships returns the cluster membership of each name, which is either a broker or "broker/disk".
func (dep *deployment) memberships(names ...string) map[string]Membership {
	said := map[string]Membership{}
	for _, identity := range names {
		name, of, _ := strings.Cut(identity, "/")
		d := statement.Disk("")
		if of != "" {
			d = disk(of)
		}
		said[identity] = dep.state.Membership(statement.BrokerName(name), d)
	}
	return said
}

func (dep *deployment) wantMemberships(want map[string]Membership) {
	dep.t.Helper()
	var names []string
	for name := range want {
		names = append(names, name)
	}
	if said := dep.memberships(names...); !maps.Equal(said, want) {
		dep.t.Fatalf("memberships %v, want %v", said, want)
	}
}
