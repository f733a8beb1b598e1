package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cluster/clustertest/bareraft"
)

// load is three brokers with 1 000 people in teams of ten, who approve each other's requests.
type load struct {
	*testCluster
	clients [64]*api.Client // a connection each
	next    atomic.Int64
	granted chan heldGrant // those with room for more certificates
}

type heldGrant struct {
	holder statement.Person
	id     broker.GrantID
	keys   int
}

const loadPeople = 1000

func loadPerson(n int) statement.Person { return statement.Person(fmt.Sprint("p", n)) }
func loadRole(n int) statement.RoleName { return statement.RoleName(fmt.Sprint("team", n/10)) }

func newLoad(b *testing.B) *load {
	l := &load{granted: make(chan heldGrant, 1<<20)}
	l.testCluster = newTestClusterWithPolicy(b, func(doc *policy.Document) {
		for n := range loadPeople {
			name, role := loadPerson(n), doc.Roles["db-admin"]
			doc.People[name] = policy.PersonEntry{Account: statement.Account(name),
				Keys: []statement.Key{signtest.Public(signtest.Ed25519(string(name)))}}
			role.Hosts = policy.Selector{Any: true}
			role.Eligible = append(doc.Roles[loadRole(n)].Eligible, policy.Name(name))
			role.Approvals.From = role.Eligible
			doc.Roles[loadRole(n)] = role
		}
	})
	for n := range loadPeople {
		l.deployment.Keys[loadPerson(n)] = signtest.Ed25519(string(loadPerson(n)))
	}
	for i := range l.clients {
		l.clients[i] = l.as("")
	}
	return l
}

// activate signs and files a request and its approval, and collects the certificate.
func (l *load) activate(at *api.Client) error {
	ctx, d, n := l.t.Context(), l.deployment, int(l.next.Add(1))%loadPeople
	asker := loadPerson(n)
	asked := d.Ask(asker, loadRole(n), "web1", 3600, d.Keys[asker], nil)
	if _, err := at.Submit(ctx, asked); err != nil {
		return err
	}
	approved, err := at.Submit(ctx, d.Approve(loadPerson(n^1), asked, nil))
	if err != nil {
		return err
	}
	return l.collect(at, heldGrant{asker, *approved.Grant, 1}, nil)
}

// certify has another key certified under a live grant.
func (l *load) certify(at *api.Client) error {
	g := <-l.granted
	answer, err := at.Submit(l.t.Context(), l.deployment.Sign(statement.Certificate{Grant: string(g.id),
		Head: l.deployment.Head(statement.KindCertificate, g.holder), Key: signtest.Public(brokertest.Key(l.t))},
		g.holder))
	if g.keys++; err != nil {
		return err
	}
	return l.collect(at, g, answer.Granted)
}

func (l *load) collect(at *api.Client, g heldGrant, answered *api.GrantView) error {
	if answered == nil {
		view, err := at.As(&api.Reader{Person: g.holder, Deployment: l.deployment.Chain.Deployment(),
			Policy: l.deployment.Chain.Ref, Signer: l.deployment.Keys[g.holder], Now: clock,
			Random: rand.Reader}).Grant(l.t.Context(), string(g.id))
		if answered = &view; err != nil {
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
	commit, l := bareraft.Start(b), newLoad(b)
	activate := func(client int) error { return l.activate(l.clients[client]) }
	follower := l.at(l.follower(), "")
	for _, s := range []struct {
		name    string
		clients int
		do      func(int) error
	}{
		{"1", 1, activate}, {"follower", 1, func(int) error { return l.activate(follower) }}, {"64", 64, activate},
		{"certificate", 64, func(client int) error { return l.certify(l.clients[client]) }}, {"crowded", 1, activate},
	} {
		for range 5 {
			b.Run(s.name, func(b *testing.B) {
				floor, before := timeRound(b, s.clients, time.Second, func(int) error { return commit() }), l.cpu()
				round := timeRound(b, s.clients, 2*time.Second, s.do)
				for unit, value := range map[string]float64{"per-s": round.rate(), "raft-per-s": floor.rate(),
					"p50-ms": round.ms(50), "p99-ms": round.ms(99), "raft-ms": floor.ms(50),
					"cpu-ms": (l.cpu() - before) / float64(len(round.took)), "ed25519-ms": signAndVerify(b)} {
					b.ReportMetric(value, unit)
				}
			})
		}
		b.Run(s.name+"-counts", func(b *testing.B) { // apart, because counting slows every system call
			flushes := l.countFlushes()
			done := float64(len(timeRound(b, s.clients, 2*time.Second, s.do).took))
			b.ReportMetric(flushes()/done, "flushes")
			b.ReportMetric(fdatasync(b), "fdatasync-ms")
		})
	}
}
