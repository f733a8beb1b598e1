package fsm

import (
	"encoding/base64"
	"encoding/json/v2"
	"fmt"
	"slices"
	"syscall"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// requesters is the number of users in newCrowd who file requests. Only they have keys that can sign.
const requesters = 1000

// newCrowd returns a deployment with the given numbers of hosts, users and roles, and one request for each host, half
// of them granted. A signed policy cannot hold that many, so the document is swapped in for a small one that was
// signed. Decide only does lookups, so its time must not grow with these numbers.
func newCrowd(b *testing.B, hosts, people, roles int) *deployment {
	b.Helper()
	dep := &deployment{t: b, state: NewState(), now: startTime, skipDigests: true}
	doc := labPolicy()
	dep.accept(signPolicy(b, doc, "dave"))
	for i := range people {
		name := statement.Person(fmt.Sprintf("p%d", i))
		held := publicKeyOf(fmt.Sprintf("p%d", i%requesters))
		if i >= requesters {
			held = statement.Key("ssh-ed25519 " + base64.StdEncoding.EncodeToString(fmt.Appendf(nil,
				"\x00\x00\x00\x0bssh-ed25519\x00\x00\x00\x20%032d", i)))
		}
		doc.People[name] = policy.PersonEntry{Account: statement.Account(name), Keys: []statement.Key{held}}
		doc.Groups["engineers"] = append(doc.Groups["engineers"], name)
	}
	for i := range roles {
		doc.Roles[statement.RoleName(fmt.Sprintf("role-%d", i))] = doc.Roles["db-admin"]
	}
	payload, err := json.Marshal(doc.Sorted(), json.Deterministic(true))
	if err != nil {
		b.Fatal(err)
	}
	parsed, err := policy.Parse(payload)
	if err != nil {
		b.Fatal(err)
	}
	*dep.state.chain.Current() = *parsed
	for i := range hosts {
		name := statement.HostName(fmt.Sprintf("db%d", i))
		dep.accept(dep.signEnrolment(name, "db"))
	}
	for i := range hosts {
		asker := statement.Person(fmt.Sprintf("p%d", i%min(requesters, people)))
		p := dep.signRequest(asker, "db-admin", statement.HostName(fmt.Sprintf("db%d", i)))
		dep.accept(p)
		if i%2 == 0 {
			dep.accept(dep.signApproval("bob", p))
		}
	}
	return dep
}

func BenchmarkDecide(b *testing.B) {
	dep := newCrowd(b, 10_000, 100_000, 1_000)
	pending := dep.state.Inbox(Signer{Person: "bob"}, dep.now)[0].Dossier.Request
	half := dep.signRequest("alice", "root", "db3", "db5")
	dep.accept(half)
	dep.accept(dep.signApproval("bob", half))
	many := dep.draftRequest("erin", "db-admin")
	for i := range 1000 {
		many.Hosts = append(many.Hosts, statement.HostName(fmt.Sprintf("db%d", i)))
	}
	slices.Sort(many.Hosts)
	first := dep.state.Grants()[0]
	grant := first.Dossier.Request
	holder := first.Body.Person
	commands := map[string]Command{
		"FileRequest":                     dep.command(dep.signRequest("erin", "db-admin", "db7")),
		"FileRequest beside 5000 pending": dep.command(dep.signRequest("alice", "db-admin", "db1", "db3")),
		"FileRequest for 1000 hosts":      dep.command(dep.sign(many, key("erin"))),
		"FileDecision opening a grant":    dep.command(dep.signApproval("carol", pending)),
		"FileDecision second of two":      dep.command(dep.signApproval("carol", half)),
		"EndAccess":                       dep.command(dep.signEnd(holder, statement.Return, grant)),
		"IssueCertificate":                dep.command(dep.signCertificate(holder, grant, "a desk")),
		"EnrolHost":                       dep.command(dep.signEnrolment("new", "db")),
		"ReportHost":                      dep.command(dep.signRefusalReport("db1", 1)),
		"Tick":                            dep.tickCommand(dep.now, nil),
	}
	for name, c := range commands {
		b.Run(name, func(b *testing.B) {
			before := processorTime(b)
			for b.Loop() {
				if _, err := Decide(dep.state, c); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(processorTime(b)-before)/float64(b.N), "cpu-ns/op")
		})
	}
}

// processorTime returns the nanoseconds of processor time that this process has used. Wall time says little on a busy
// machine.
func processorTime(b *testing.B) int64 {
	b.Helper()
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		b.Fatal(err)
	}
	return used.Utime.Nano() + used.Stime.Nano()
}

func BenchmarkProve(b *testing.B) {
	dep := resumeDeployment(b)
	p := dep.signRequest("alice", "root", "db1")
	d := dep.dossier(p, dep.signApproval("bob", p), dep.signApproval("carol", p))
	for b.Loop() {
		if _, err := checkOnHost(dep.chain, d, db1, dep.now); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkEvolve(b *testing.B) {
	log := newDeploymentEvents()
	for b.Loop() {
		s := NewState()
		for _, e := range log {
			Evolve(s, e)
		}
	}
}

func BenchmarkDigestOf10000Hosts(b *testing.B) {
	dep := newCrowd(b, 10_000, 300, 0)
	for b.Loop() {
		dep.state.Digest()
	}
}
