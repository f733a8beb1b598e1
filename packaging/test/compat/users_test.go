//go:build root && slow

package compat

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
	"pim-ssh/certs/signer"
)

// backgroundUsers simulates users who keep working while the cluster is upgraded. The test fails if any of them gets an
// error.
type backgroundUsers struct {
	deployment *usedDeployment
	keys       *brokertest.Deployment
	stop       context.CancelFunc
	working    sync.WaitGroup

	mu           sync.Mutex
	acknowledged map[uint64]broker.RequestID // the acknowledged requests, by the index of their event
	reads        int
}

// grantSeconds is how long the users' grants last. It is longer than a write may have to wait for a new leader, and short
// enough for the grants to expire during the test.
const grantSeconds = 8

// startUsers starts background load: heidi and ivan keep requesting short grants, and frank keeps listing the hosts
// with the given build.
func (l *usedDeployment) startUsers(b build) *backgroundUsers {
	l.t.Helper()
	ctx, stop := context.WithCancel(l.t.Context())
	c := &backgroundUsers{deployment: l, stop: stop, acknowledged: map[uint64]broker.RequestID{},
		keys: &brokertest.Deployment{T: l.t, Chain: l.chain(), Keys: map[statement.Person]ssh.Signer{}}}
	l.t.Cleanup(c.finish)
	for _, user := range []statement.Person{"heidi", "ivan"} {
		client := c.client(user)
		c.repeat(ctx, 700*time.Millisecond, func() error {
			answer, err := client.Submit(ctx, c.keys.SignRequest(user, "web-deploy", "web1", grantSeconds,
				c.keys.Keys[user], nil))
			if err == nil {
				c.mu.Lock()
				defer c.mu.Unlock()
				c.acknowledged[answer.Index] = answer.Request
			}
			return err
		})
	}
	c.repeat(ctx, 700*time.Millisecond, func() error {
		if _, talk, code := l.users["frank"].run(b, "host", "list"); code != 0 {
			return fmt.Errorf("host list exits with %d: %s", code, talk)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.reads++
		return nil
	})
	return c
}

// fillAuditLog pads the audit log with enough events to fill the given number of bundles. It submits requests for a host
// that is not enrolled, and each refusal logs one event.
func (l *usedDeployment) fillAuditLog(bundles int) {
	proof, err := statement.ParseProof([]byte(strings.TrimSpace(read(l.t, l.users["dave"].file("chain")))))
	must(l.t, err)
	chain, err := policy.Genesis(proof)
	must(l.t, err)
	c := &backgroundUsers{deployment: l,
		keys: &brokertest.Deployment{T: l.t, Chain: chain, Keys: map[statement.Person]ssh.Signer{}}}
	users := []statement.Person{"alice", "erin", "heidi", "ivan"}
	clients := map[statement.Person]*api.Client{}
	for _, user := range users {
		clients[user] = c.client(user)
	}
	for user, client := range clients {
		c.working.Go(func() {
			for range bundles*logtree.Width/len(users) + 3 {
				ask := c.keys.SignRequest(user, "web-deploy", "web1", 60, c.keys.Keys[user], nil)
				if _, err := client.Submit(l.t.Context(), ask); err == nil || broker.KindOf(err) == broker.Unavailable {
					l.t.Errorf("%s is not refused: %v", user, err)
				}
			}
		})
	}
	c.working.Wait()
}

// chain parses dave's newest signed policy file with this build's code.
func (l *usedDeployment) chain() policy.Chain {
	l.t.Helper()
	var chain policy.Chain
	for line := range strings.Lines(read(l.t, l.users["dave"].file("chain2"))) {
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

// client returns an API client that signs as the given user, with the key in their home directory.
func (c *backgroundUsers) client(user statement.Person) *api.Client {
	t := c.deployment.t
	t.Helper()
	key, err := signer.Open(c.deployment.users[string(user)].file("key"))
	must(t, err)
	c.keys.Keys[user] = key
	client, err := api.NewClient(api.Config{Policy: c.keys.Chain.Current(), Reader: &api.Reader{Person: user,
		Deployment: c.keys.Chain.Deployment(), Policy: c.keys.Chain.Ref, Signer: key, Now: brokertest.Now,
		Random: rand.Reader}})
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

// repeat calls do in the background, once per pause, until ctx ends. An error before then fails the test.
func (c *backgroundUsers) repeat(ctx context.Context, pause time.Duration, do func() error) {
	c.working.Go(func() {
		again := time.NewTicker(pause)
		defer again.Stop()
		for ctx.Err() == nil {
			if err := do(); err != nil && ctx.Err() == nil {
				c.deployment.t.Errorf("a user got an error during the upgrade: %v", err)
				return
			}
			<-again.C
		}
	})
}

func (c *backgroundUsers) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.acknowledged)
}

// awaitRequests waits until the brokers have acknowledged three more requests.
func (c *backgroundUsers) awaitRequests() {
	c.deployment.t.Helper()
	enough := c.count() + 3
	waitFor(c.deployment.t, "requests are acknowledged", func() bool {
		return c.count() >= enough || c.deployment.t.Failed()
	})
}

func (c *backgroundUsers) finish() {
	c.stop()
	c.working.Wait()
}
