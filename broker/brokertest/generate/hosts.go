package generate

import (
	"math/rand/v2"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Host is an enrolled machine.
type Host struct {
	Name     statement.HostName
	Labels   map[string]string // the labels in the host's token; nil for a pool host
	Pool     statement.PoolName
	Admitted statement.Time
}

const admitted = Start - statement.Time(statement.Day)

// Hosts are the machines of every deployment. Those that an operator enrolled come first.
var Hosts = []Host{
	{"db1", map[string]string{"tier": "db", "site": "zrh"}, "", admitted},
	{"db2", map[string]string{"tier": "db", "site": "ber"}, "", admitted},
	{"web1", map[string]string{"tier": "web", "site": "zrh"}, "", admitted},
	{"app-1", nil, "app", admitted},
	{"vm-1", nil, "vm", admitted},
}

// Under converts h to a broker.Host, with the labels that it has under the given policy revision.
func (h Host) Under(doc *policy.Document) broker.Host {
	return broker.Host{Name: h.Name, Labels: doc.LabelsOf(h.Name, h.Pool, h.Labels), Admitted: h.Admitted}
}

// Model translates the host for the model.
func (h Host) Model() model.Host {
	return model.Host{Name: string(h.Name), Labels: h.Labels, Pool: string(h.Pool), Admitted: model.Time(h.Admitted)}
}

func pools() map[statement.PoolName]policy.Pool {
	networks := []string{"10.1.0.0/16", "2001:db8::/32"}
	return map[statement.PoolName]policy.Pool{
		"app": {Names: "app-*", Labels: map[string]string{"tier": "web", "site": "ber"}, Networks: networks, Most: 10,
			Silence: step, Keys: []statement.Key{PlainKey("pool app").Public}},
		"vm": {Names: "vm-*", Labels: map[string]string{"tier": "web"}, Networks: networks, Most: 10, Silence: step,
			By: "web-vm", Instance: instanceClaim},
	}
}

const instanceClaim = "compute.instance"

func hostNames(r *rand.Rand, count int) (names []statement.HostName) {
	for _, h := range some(r, count, Hosts...) {
		names = withHost(names, h.Name)
	}
	return names
}

func randomLabels(r *rand.Rand, count int) map[string]string {
	all := map[string]string{"tier": Pick(r, "db", "web"), "site": Pick(r, "zrh", "ber")}
	labels := map[string]string{}
	for _, label := range some(r, count, "tier", "site") {
		labels[label] = all[label]
	}
	return labels
}

func randomSelector(r *rand.Rand) policy.Selector {
	return Pick(r, policy.Selector{Any: true}, policy.Selector{Names: hostNames(r, 2+r.IntN(3))},
		policy.Selector{Labels: randomLabels(r, Pick(r, 1, 1, 2))})
}

func randomHostLabels(r *rand.Rand) (entries []policy.HostLabels) {
	for _, name := range some[statement.HostName](r, 1+r.IntN(2), "db1", "db2", "web1") {
		entries = append(entries, policy.HostLabels{Hosts: []statement.HostName{name},
			Labels: randomLabels(r, r.IntN(3))})
	}
	return entries
}

// Admission is a host's token before it is signed.
type Admission struct {
	Token statement.HostToken
	By    Actor
}

// Admission prepares the token with which a host enrols, without signing it yet. It also chooses the signer: an
// operator, the pool's key or the cloud instance itself.
func (d *Deployment) Admission(h Host) *Admission {
	a := &Admission{Token: statement.HostToken{Head: d.Head(statement.KindHostToken, h.Admitted), Name: h.Name,
		Labels: h.Labels, Addresses: []string{"10.1.0.7"}, Key: PlainKey("token " + string(h.Name)).Public,
		Expires: h.Admitted.Add(hour), Pool: h.Pool}}

	switch pool := d.doc().Pools[h.Pool]; {
	case h.Pool == "":
		a.By = d.Operator()
	case pool.By != "":
		a.By = d.Job(pool.By, string(h.Name), h.Admitted)
		a.By.Token.set(instanceClaim, "zones/a/"+strings.TrimPrefix(string(h.Name), "vm-"))
	case len(pool.Keys) > 0:
		a.By = Actor{Person: statement.Person(h.Pool), Key: KeyFor(pool.Keys[0])}
	default:
		a.By = Actor{Person: statement.Person(h.Pool), Key: PlainKey("pool app")}
	}
	return a
}

// HostToken signs the enrolment token that the Admission method prepared.
func (d *Deployment) HostToken(a *Admission) statement.Proof { return d.Sign(new(a.Token), a.By) }

// Enrolment returns a machine's signed enrolment with the given token. Its identity key is PlainKey("host NAME").
func (d *Deployment) Enrolment(token statement.Proof, name statement.HostName, at statement.Time) statement.Proof {
	identity := PlainKey("host " + string(name))
	e := statement.Enrolment{Head: d.Head(statement.KindEnrolment, at), Token: token,
		MachineID: statement.HashOf([]byte(name)), Identity: identity.Public,
		HostKeys: []statement.Key{identity.Public}}
	e.Host = name
	return d.Sign(&e, Actor{Key: PlainKey("token " + string(name))}, identity)
}
