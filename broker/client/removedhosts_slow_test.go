//go:build slow

package client

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/statement"
)

func TestRemovedHostsStayRemovedAfterOldRemovalsArePruned(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	c := newPoolClient(t, p)
	stolen := brokertest.Key(t)
	oldest := brokertest.Key(t)
	db1 := brokertest.Key(t)
	pool, _ := ssh.NewSignerFromKey(p.PoolKey)
	oldToken := func(name statement.HostName) brokertest.TokenFile {
		return p.HostTokenBy("app", pool, name, nil, func(token *statement.HostToken) {
			token.Pool = "app"
			token.Addresses = []string{brokertest.PoolAddress}
			token.Created = token.Created.Add(-365 * statement.Day)
			token.Expires = token.Created + 3600
			token.NotAfter = token.Created + 3600
		})
	}
	stolenToken := oldToken("app-7")
	living := p.Enrol(oldToken("app-1"), "app-1", oldest, 0)
	c.show("app-1 app-7", living, p.Enrol(stolenToken, "app-7", stolen, 0))
	c.showRemovals([]statement.Proof{c.removalOf("app-7", stolen, 300*statement.Day), c.removalOf("db1", db1, 400*statement.Day)}, living)
	if savedIn(c, hoststore.Hosts)["app-7"] != nil {
		t.Error("the file of hosts keeps a removed host of a pool")
	}
	c.show("app-1", living, p.Enrol(stolenToken, "app-7", brokertest.Key(t), 1))
	if !strings.Contains(c.warnings, "it may have been removed") {
		t.Errorf("its token with another identity: warned %q", c.warnings)
	}
	c.show("app-1 app-2", living, p.Enrol(oldToken("app-2"), "app-2", brokertest.Key(t), 0)) // nothing is pruned yet

	c.showRemovals(c.manyRemovals(60*statement.Day), living)
	if kept := len(savedIn(c, hoststore.Removals)); kept != keptPoolRemovals+1 || savedIn(c, hoststore.FormerHosts)["app-7"].By != "" {
		t.Errorf("%d removals are kept", kept)
	}
	c.show("app-1", living, p.Enrol(stolenToken, "app-7", stolen, 1))
	if !strings.Contains(c.warnings, "it may have been removed") {
		t.Errorf("warned %q", c.warnings)
	}
	c.show("app-1", living, p.Enrolment("db1", "db", db1))
	if !strings.Contains(c.warnings, "an operator removed it") {
		t.Errorf("warned %q", c.warnings)
	}
	c.show("app-1 app-7 web-1", p.Enrol(oldToken("app-1"), "app-1", oldest, 1), p.Enrol(p.ByKey("app-7"), "app-7", brokertest.Key(t), 0),
		p.Enrol(p.ByInstance(p.Cloud, "1"), "web-1", brokertest.Key(t), 0))

	c.showRemovals(c.manyRemovals(statement.Day), living)
	c.showRemovals([]statement.Proof{c.removalOf("app-8", brokertest.Key(t), 0)}, living)
	if kept := len(savedIn(c, hoststore.Removals)); kept != keptPoolRemovals+2 {
		t.Errorf("with the removals of the last month, %d removals are kept", kept)
	}
}

// manyRemovals returns keptPoolRemovals removals of pool hosts, which is the number that a client always keeps.
func (c *poolClient) manyRemovals(ago statement.Seconds) (removed []statement.Proof) {
	for n := range keptPoolRemovals {
		removed = append(removed, c.removalOf(statement.HostName(fmt.Sprint("app-x", n)), brokertest.Key(c.T), ago))
	}
	return removed
}

// The machine keeps its provider's token and the key that the token commits to.
func TestRemovedHostCannotReuseItsTokenEvenAfterClientForgetsTheRemoval(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	c := newPoolClient(t, p)
	stolen := brokertest.Key(t)
	other := p.Enrol(p.ByKey("app-1"), "app-1", brokertest.Key(t), 0)
	c.show("app-1", other)
	c.showRemovals(append(c.manyRemovals(-3600), c.removalOf("web-1", stolen, 0)), other)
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
