//go:build root && slow

package compat

import (
	"context"
	"crypto/rand"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/audit"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/certs/signer"
)

// users are people who go on using a cluster while it is upgraded. They must see no error.
type users struct {
	deployment *usedDeployment
	keys       *brokertest.Deployment
	stop       context.CancelFunc
	working    sync.WaitGroup

	mu           sync.Mutex
	acknowledged map[uint64]broker.RequestID // acknowledged requests, by event
	reads        int
}

// grantSeconds is how long the users' grants last: longer than a write may wait for the next leader, and short enough
// to end during the test.
const grantSeconds = 8

// startUsers has heidi and ivan request grants, which end by themselves, and frank read.
func (l *usedDeployment) startUsers() *users {
	l.t.Helper()
	ctx, stop := context.WithCancel(l.t.Context())
	l.t.Cleanup(stop)
	c := &users{deployment: l, stop: stop, acknowledged: map[uint64]broker.RequestID{},
		keys: &brokertest.Deployment{T: l.t, Chain: l.chain(), Keys: map[statement.Person]ssh.Signer{}}}
	for _, person := range []statement.Person{"heidi", "ivan"} {
		client := c.client(person)
		c.repeat(ctx, 700*time.Millisecond, func() error {
			answer, err := client.Submit(ctx, c.keys.Ask(person, "web-deploy", "web1", grantSeconds,
				c.keys.Keys[person], nil))
			if err == nil {
				c.mu.Lock()
				defer c.mu.Unlock()
				c.acknowledged[answer.Index] = answer.Request
			}
			return err
		})
	}
	frank := c.client("frank")
	c.repeat(ctx, 700*time.Millisecond, func() error {
		_, err := frank.Hosts(ctx)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.reads++
		return err
	})
	return c
}

// fillRecord has people ask for a host that is not enrolled, until that many bundles are full. Each refusal is an event.
func (l *usedDeployment) fillRecord(bundles int) {
	proof, err := statement.ParseProof([]byte(strings.TrimSpace(read(l.t, l.people["dave"].file("chain")))))
	must(l.t, err)
	chain, err := policy.Genesis(proof)
	must(l.t, err)
	c := &users{deployment: l,
		keys: &brokertest.Deployment{T: l.t, Chain: chain, Keys: map[statement.Person]ssh.Signer{}}}
	people := []statement.Person{"alice", "erin", "heidi", "ivan"}
	clients := map[statement.Person]*api.Client{}
	for _, person := range people {
		clients[person] = c.client(person)
	}
	for person, client := range clients {
		c.working.Go(func() {
			for range bundles*audit.Width/len(people) + 3 {
				ask := c.keys.Ask(person, "web-deploy", "web1", 60, c.keys.Keys[person], nil)
				if _, err := client.Submit(l.t.Context(), ask); err == nil || broker.KindOf(err) == broker.Unavailable {
					l.t.Errorf("%s is not refused: %v", person, err)
				}
			}
		})
	}
	c.working.Wait()
}

// chain reads the newest chain file with this build's code.
func (l *usedDeployment) chain() policy.Chain {
	l.t.Helper()
	var chain policy.Chain
	for line := range strings.Lines(read(l.t, l.people["dave"].file("chain2"))) {
		proof, err := statement.ParseProof([]byte(strings.TrimSpace(line)))
		must(l.t, err)
		if chain.Ref().Revision == 0 {
			chain, err = policy.Genesis(proof)
		} else {
			chain, err = chain.Advance(proof)
		}
		must(l.t, err)
	}
	return chain
}

// client calls any broker as a person, with the key on their desk.
func (c *users) client(person statement.Person) *api.Client {
	t := c.deployment.t
	t.Helper()
	key, err := signer.Open(c.deployment.people[string(person)].file("key"))
	must(t, err)
	c.keys.Keys[person] = key
	client, err := api.NewClient(api.Config{Policy: c.keys.Chain.Current(), Reader: &api.Reader{Person: person,
		Deployment: c.keys.Chain.Deployment(), Policy: c.keys.Chain.Ref, Signer: key, Now: brokertest.Now,
		Random: rand.Reader}})
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

// repeat calls do again and again until finish. An error before that fails the test.
func (c *users) repeat(ctx context.Context, pause time.Duration, do func() error) {
	c.working.Go(func() {
		again := time.NewTicker(pause)
		defer again.Stop()
		for ctx.Err() == nil {
			if err := do(); err != nil && ctx.Err() == nil {
				c.deployment.t.Errorf("somebody saw an error: %v", err)
				return
			}
			<-again.C
		}
	})
}

func (c *users) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.acknowledged)
}

// awaitRequests waits until some more requests are acknowledged.
func (c *users) awaitRequests() {
	c.deployment.t.Helper()
	enough := c.count() + 3
	waitFor(c.deployment.t, "requests are acknowledged", func() bool {
		return c.count() >= enough || c.deployment.t.Failed()
	})
}

func (c *users) finish() {
	c.stop()
	c.working.Wait()
}
