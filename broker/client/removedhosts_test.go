package client

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/statement"
)

// removalOf returns dave's removal of a machine, signed some time ago.
func (c *poolClient) removalOf(name statement.HostName, identity ssh.Signer, ago statement.Seconds) statement.Proof {
	key, _ := statement.KeyOf(identity.PublicKey())
	head := c.Pools.Head(statement.KindRemoval, "dave")
	head.Created = head.Created.Add(-ago)
	head.NotAfter = head.Created.Add(60)
	return c.Deployment.Sign(statement.Removal{Head: head, Name: name, Identity: key, Why: "replaced"}, "dave")
}

// showRemovals has brokers show removals, and some hosts beside them.
func (c *poolClient) showRemovals(removed []statement.Proof, enrolments ...statement.Proof) {
	c.T.Helper()
	shown := api.Hosts{Removed: removed}
	for _, proof := range enrolments {
		shown.Hosts = append(shown.Hosts, api.HostView{Enrolment: proof})
	}
	if _, err := c.VerifyHosts(shown); err != nil {
		c.T.Fatal(err)
	}
}

// replaceMachines returns as many removals of a pool's machines as a client always keeps.
func (c *poolClient) replaceMachines(ago statement.Seconds) (removed []statement.Proof) {
	for n := range keptPoolRemovals {
		removed = append(removed, c.removalOf(statement.HostName(fmt.Sprint("app-x", n)), brokertest.Key(c.T), ago))
	}
	return removed
}

func savedIn[K ~string, V any](c *poolClient, table hoststore.Table[K, V]) map[K]V {
	store := c.openHosts()
	defer store.Close()
	return table.All(store)
}

func TestTheKeysOfARemovedPoolHostAreKeptForBreakglass(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	c := newPoolClient(t, p)
	identity := brokertest.Key(t)
	pool, _ := ssh.NewSignerFromKey(p.PoolKey)
	enrolment := func(name statement.HostName, identity ssh.Signer) statement.Proof {
		return p.Enrol(p.HostTokenBy("app", pool, name, nil, func(token *statement.HostToken) {
			token.Pool = "app"
			token.Addresses = []string{brokertest.PoolAddress}
		}), name, identity, 0)
	}
	living := enrolment("app-1", brokertest.Key(t))
	keys := c.show("app-1 app-7", living, enrolment("app-7", identity))["app-7"].Keys
	c.showRemovals([]statement.Proof{c.removalOf("app-7", identity, 0)}, living)
	c.showRemovals([]statement.Proof{c.removalOf("app-8", brokertest.Key(t), 0)}, living) // app-7 is forgotten by now
	former := savedIn(c, hoststore.FormerHosts)
	if len(former) != 2 || !slices.Equal(former["app-7"].Keys, keys) || former["app-8"].By != "dave" {
		t.Errorf("it keeps %+v", former)
	}
	c.show("app-1", living)
}

// The machine keeps its provider's token and the key that the token commits to.
func TestAPrunedMachineCannotRedateItsProvidersToken(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	c := newPoolClient(t, p)
	stolen := brokertest.Key(t)
	other := p.Enrol(p.ByKey("app-1"), "app-1", brokertest.Key(t), 0)
	c.show("app-1", other)
	c.showRemovals(append(c.replaceMachines(-3600), c.removalOf("web-1", stolen, 0)), other)
	c.config.Now = func() time.Time { return time.Now().Add(40 * 24 * time.Hour) }
	c.show("app-1", other)
	signer := brokertest.Key(t)
	salt := strings.Repeat("0", 32)
	key, _ := statement.KeyOf(signer.PublicKey())
	redated := p.HostTokenBy("web-vm", signer, "web-1", nil, func(token *statement.HostToken) {
		token.Pool = "web"
		token.Addresses = []string{brokertest.PoolAddress}
		token.Expires = token.Created + 1860
		token.NotAfter = token.Created + 1860
		token.Created = token.Created + 1800
		token.SignIn = statement.SignIn{Issuer: "cloud", Salt: salt,
			Token: p.Cloud.InstanceToken("1", statement.Commitment(token.Deployment, key, salt))}
	})
	c.show("app-1", other, p.Enrol(redated, "web-1", stolen, 1))
	if !strings.Contains(c.warnings, "it may have been removed") {
		t.Errorf("warned %q", c.warnings)
	}
}
