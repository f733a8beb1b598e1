package main

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// load is a cluster of three brokers with many users, for benchmarks.
type load struct {
	*testCluster
	clients [64]*api.Client // each has its own connection
	next    atomic.Int64
	granted chan heldGrant // active grants that can still get more certificates

	grantKey ssh.Signer // if nil, grants are for the user's own key

	sessions [brokertest.LoadUsers]statement.Proof // one SSO session for each SSO user
}

type heldGrant struct {
	holder  statement.Person
	id      broker.GrantID
	keys    int
	session *statement.Proof // the holder's SSO session; nil if the policy lists the holder's key
}

func newLoad(b *testing.B) *load {
	l := &load{granted: make(chan heldGrant, 1<<20)}
	corp := brokertest.NewProvider(b, "corp")
	l.testCluster = newTestClusterWithPolicy(b, func(doc *policy.Document) {
		brokertest.WithLoadUsers(doc)
		corp.AddTo(doc)
		for n := 0; n < brokertest.LoadUsers; n += 10 {
			role := doc.Roles[brokertest.LoadRole(n)]
			role.Eligible = append([]policy.Name{"corp:staff"}, role.Eligible...)
			doc.Roles[brokertest.LoadRole(n)] = role
		}
	})
	d := l.deployment
	d.AddLoadKeys()
	for n := range l.sessions {
		person := d.Join(corp, fmt.Sprint("d", n), "staff")
		l.sessions[n] = d.Sign(statement.Session{Head: d.Head(statement.KindSession, person),
			Key: signtest.Public(d.Keys[person]), Until: brokertest.Now() + 3600}, person)
	}
	for i := range l.clients {
		l.clients[i] = l.as("")
	}
	return l
}

// activate signs and submits a request and its approval, and fetches the certificate.
func (l *load) activate(at *api.Client) error {
	n := int(l.next.Add(1)) % brokertest.LoadUsers
	return l.activateFor(at, heldGrant{holder: brokertest.LoadUser(n)}, n)
}

// activateBySSO is like activate, but the requester is an SSO user. A user who is listed in the policy approves.
func (l *load) activateBySSO(at *api.Client) error {
	n := int(l.next.Add(1)) % brokertest.LoadUsers
	return l.activateFor(at, heldGrant{holder: statement.Person(fmt.Sprint("d", n, "@corp")), session: &l.sessions[n]}, n)
}

func (l *load) activateFor(at *api.Client, g heldGrant, n int) error {
	ctx := l.t.Context()
	d := l.deployment
	asker := g.holder
	asked := d.SignRequest(asker, brokertest.LoadRole(n), "web1", 3600, cmp.Or(l.grantKey, d.Keys[asker]), nil)
	if _, err := at.Submit(ctx, asked); err != nil {
		return err
	}
	approved, err := at.Submit(ctx, d.Approve(brokertest.LoadUser(n^1), asked, nil))
	if err != nil {
		return err
	}
	g.id = *approved.Grant
	g.keys = 1
	return l.collect(at, g, nil)
}

// certify requests a certificate for one more key under an active grant.
func (l *load) certify(at *api.Client) error {
	g := <-l.granted
	answer, err := at.Submit(l.t.Context(), l.deployment.Sign(statement.Certificate{Grant: string(g.id),
		Head: l.deployment.Head(statement.KindCertificate, g.holder), Key: signtest.Public(brokertest.Key(l.t))},
		g.holder))
	g.keys++
	if err != nil {
		return err
	}
	return l.collect(at, g, answer.Granted)
}

func (l *load) collect(at *api.Client, g heldGrant, answered *api.GrantView) error {
	if answered == nil {
		view, err := at.As(&api.Reader{Person: g.holder, Deployment: l.deployment.Chain.Deployment(),
			Policy: l.deployment.Chain.Ref, Signer: l.deployment.Keys[g.holder], Now: clock,
			Random: rand.Reader, Session: g.session}).Grant(l.t.Context(), string(g.id))
		answered = &view
		if err != nil {
			return err
		}
	}
	if len(answered.Certificates) == 0 {
		return errors.New("no certificate")
	}
	if g.keys < statement.MaxKeys {
		l.granted <- g
	}
	return nil
}

// BenchmarkActivation takes turns with raft alone, five times. The grants of earlier rounds stay open.
func BenchmarkActivation(b *testing.B) {
	commit := startBareRaft(b)
	l := newLoad(b)
	metric := l.serveMetrics()
	activate := func(client int) error { return l.activate(l.clients[client]) }
	bySignIn := func(client int) error { return l.activateBySSO(l.clients[client]) }
	follower := l.at(l.follower(), "")
	for _, s := range []struct {
		name    string
		clients int
		do      func(int) error
	}{
		{"1", 1, activate}, {"sign-in", 1, bySignIn},
		{"follower", 1, func(int) error { return l.activate(follower) }}, {"64", 64, activate},
		{"certificate", 64, func(client int) error { return l.certify(l.clients[client]) }}, {"crowded", 1, activate},
	} {
		for range 5 {
			b.Run(s.name, func(b *testing.B) {
				floor := timeRound(b, s.clients, time.Second, func(int) error { return commit() })
				before := l.cpu()
				l.toggleProfiles()
				round := timeRound(b, s.clients, 2*time.Second, s.do)
				l.toggleProfiles()
				for unit, value := range map[string]float64{"per-s": round.rate(), "raft-per-s": floor.rate(),
					"p50-ms": round.ms(50), "p99-ms": round.ms(99), "raft-ms": floor.ms(50),
					"cpu-ms":     (l.cpu() - before) / float64(len(round.took)),
					"ed25519-ms": brokertest.SignAndVerifyMS()} {
					b.ReportMetric(value, unit)
				}
			})
		}
		b.Run(s.name+"-counts", func(b *testing.B) { // apart, because counting slows every system call
			signatures := metric("pim_broker_signatures_total")
			flushes := l.countFlushes()
			done := float64(len(timeRound(b, s.clients, 2*time.Second, s.do).took))
			b.ReportMetric(flushes()/done, "flushes")
			b.ReportMetric(fdatasync(b), "fdatasync-ms")
			b.ReportMetric((metric("pim_broker_signatures_total")-signatures)/done, "signatures")
		})
		if s.name == "64" {
			l.audit(b)
		}
	}
}

// audit benchmarks pim-ssh audit verify, which fetches and verifies all three brokers' copies of the audit log. Every
// second event has a signature.
func (l *load) audit(b *testing.B) {
	frank := l.joinedUser("frank")
	for range 5 {
		b.Run("audit", func(b *testing.B) {
			var verified struct{ Events float64 }
			out := frank.mustRun(0, "audit", "verify", "-o", "json")
			l.must(json.NewDecoder(strings.NewReader(out)).Decode(&verified))
			b.ReportMetric(verified.Events/b.Elapsed().Seconds(), "events-per-s")
			b.ReportMetric(1000/brokertest.SignAndVerifyMS(), "ed25519-per-s")
		})
	}
}
