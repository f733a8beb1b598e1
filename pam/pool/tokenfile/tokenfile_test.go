package tokenfile_test

import (
	"crypto/rand"
	"errors"
	"io"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/pool/tokenfile"
)

var errNoRandom = errors.New("no random bytes")

// failingOnce is a source of random bytes in which read number failAt fails.
type failingOnce struct{ reads, failAt int }

func (r *failingOnce) Read(p []byte) (int, error) {
	r.reads++
	if r.reads == r.failAt {
		return 0, errNoRandom
	}
	return rand.Read(p)
}

// newToken creates an enrolment token for a pool. It uses the provisioning key for the pool app, and a cloud's instance
// token for any other pool.
func newToken(p *brokertest.Pools, pool statement.PoolName, instance string, random io.Reader) (tokenfile.File, error) {
	r := tokenfile.Request{Chain: p.Chain, Pool: pool, Address: brokertest.PoolAddress, Now: brokertest.Now(), Life: 60,
		Random: random}
	if pool != "app" {
		return r.ByWorkloadIdentity(func(audience string) (string, error) {
			return p.Cloud.InstanceToken(instance, audience), nil
		})
	}
	key, err := ssh.NewSignerFromKey(p.PoolKey)
	if err != nil {
		return tokenfile.File{}, err
	}
	return r.ByKey("app-1", key)
}

func TestTokenCreationFailsIfRandomSourceFails(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	for pool, reads := range map[statement.PoolName]int{"app": 2, "web": 3} {
		for failAt := 1; failAt <= reads; failAt++ {
			if _, err := newToken(p, pool, "1", &failingOnce{failAt: failAt}); !errors.Is(err, errNoRandom) {
				t.Errorf("pool %s, read %d: got %v", pool, failAt, err)
			}
		}
	}
}

func TestNoTokenIsMadeThatBrokersWouldRefuse(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	if _, err := newToken(p, "db", "1", rand.Reader); broker.ReasonOf(err).Code != "pool-missing" {
		t.Errorf("a missing pool: got %v", err)
	}
	if _, err := newToken(p, "web", "", rand.Reader); err == nil || broker.ReasonOf(err).Code == "pool-name-outside" {
		t.Errorf("a cloud's token that names no instance: got %v", err)
	}
	p.PoolKey, _ = brokertest.PrivateKey(t)
	if _, err := newToken(p, "app", "", rand.Reader); broker.ReasonOf(err).Code != "pool-key-unlisted" {
		t.Errorf("a key that the policy does not list: got %v", err)
	}
}
