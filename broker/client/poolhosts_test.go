package client

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// poolClient is a user's client to which the test shows hosts as a broker would. It collects the client's warnings.
type poolClient struct {
	*Client
	*brokertest.Pools
	warnings string
}

func newPoolClient(t *testing.T, p *brokertest.Pools) *poolClient {
	c := &poolClient{Pools: p}
	c.Client = joinWith(t, p.Deployment, Config{Dir: t.TempDir(), Warn: func(format string, args ...any) {
		c.warnings += fmt.Sprintf(format, args...) + "\n"
	}})
	return c
}

// show gives the client a broker's list of enrolments, and checks that it accepts exactly the hosts in want, both at
// once and from its cache.
func (c *poolClient) show(want string, enrolments ...statement.Proof) map[statement.HostName]Host {
	c.T.Helper()
	var shown api.Hosts
	for _, proof := range enrolments {
		// The client must ignore the labels that the broker claims.
		shown.Hosts = append(shown.Hosts, api.HostView{Enrolment: proof, Labels: map[string]string{"tier": "db"}})
	}
	c.warnings = ""
	hosts, err := c.VerifyHosts(shown)
	known, unread := c.KnownHosts("")
	for _, got := range []map[statement.HostName]Host{hosts, known} {
		if names := fmt.Sprint(slices.Sorted(maps.Keys(got))); err != nil || unread != nil || names != "["+want+"]" {
			c.T.Fatalf("believes %s, want %s: %v, %v\n%s", names, want, err, unread, c.warnings)
		}
	}
	return known
}

func (c *poolClient) revise(change func(*policy.Document)) {
	c.T.Helper()
	c.AdoptPolicy(c.SignPolicy(c.NextPolicy(change), "dave"))
	if err := c.Adopt(c.Deployment.Chain.Proofs()); err != nil {
		c.T.Fatal(err)
	}
}

func TestBrokersCannotInventAHostOfAPool(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	c := newPoolClient(t, p)
	theirs := brokertest.Key(t)
	byBrokersKey := p.HostTokenBy("app", p.BrokerSigner(), "app-1", nil, func(token *statement.HostToken) {
		token.Pool = "app"
		token.Addresses = []string{brokertest.PoolAddress}
	})
	seen, err := statement.Open(p.ByInstance(p.Cloud, "1").Token)
	if err != nil {
		t.Fatal(err)
	}
	underSeenToken := p.HostTokenBy("web-vm", p.BrokerSigner(), "web-1", nil, func(token *statement.HostToken) {
		token.Pool = "web"
		token.Addresses = []string{brokertest.PoolAddress}
		token.SignIn = seen.Body.Header().SignIn
	})
	for want, proof := range map[string]statement.Proof{
		"may not enrol hosts":  p.Enrol(byBrokersKey, "app-1", theirs, 0),
		"aud":                  p.Enrol(underSeenToken, "web-1", theirs, 0),
		"cloud":                p.Enrol(p.ByInstance(brokertest.NewProvider(t, "cloud"), "1"), "web-1", theirs, 0),
		"is reserved for host": p.Enrol(p.HostTokenBy("dave", p.Keys["dave"], "web-1", nil, nil), "web-1", theirs, 0),
	} {
		c.show("", proof)
		if !strings.Contains(c.warnings, want) {
			t.Errorf("warned %q, want %q", c.warnings, want)
		}
	}
	hosts := c.show("app-1 web-1", p.Enrol(p.ByKey("app-1"), "app-1", brokertest.Key(t), 0),
		p.Enrol(p.ByInstance(p.Cloud, "1"), "web-1", brokertest.Key(t), 0))
	if labels := hosts["web-1"].Token.Labels; labels["tier"] != "web" {
		t.Errorf("web-1 has the labels %v", labels)
	}
}

func TestPoolHostCannotClaimAnotherHostsAddress(t *testing.T) {
	p := brokertest.NewWithPools(t, func(doc *policy.Document) { delete(doc.Pools, "app") })
	c := newPoolClient(t, p)
	db1 := p.Enrol(p.HostTokenBy("dave", p.Keys["dave"], "db1", nil, func(token *statement.HostToken) {
		token.Addresses = []string{brokertest.PoolAddress, "app-db"}
	}), "db1", brokertest.Key(t), 0)
	c.revise(p.AddTo)
	c.show("app-1 db1", p.Enrol(p.ByKey("app-1"), "app-1", brokertest.Key(t), 0), db1,
		p.Enrol(p.ByKey("app-db"), "app-db", brokertest.Key(t), 0))
	for _, asked := range []string{brokertest.PoolAddress, "app-db"} {
		if known, err := c.KnownHosts(asked); err != nil || len(known) != 1 || !known["db1"].AnswersTo(asked) {
			t.Errorf("%v answer to %s: %v", slices.Collect(maps.Keys(known)), asked, err)
		}
	}
	if dir := c.config.Dir; !HasSeenHost(dir, "app-2") || HasSeenHost(dir, "app-2.example.org") {
		t.Error("ssh must ask about each name of a pool, and no other")
	}
}

func TestKnownPoolHostStaysTrustedAfterProviderKeyRotation(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	early := newPoolClient(t, p)
	identity := brokertest.Key(t)
	first := p.Enrol(p.ByInstance(p.Cloud, "1"), "web-1", identity, 0)
	early.show("web-1", first)
	p.Cloud = brokertest.NewProvider(t, "cloud")
	early.revise(p.AddTo)
	early.show("web-1", first)

	late := newPoolClient(t, p)
	_, err := late.show("", first)["web-1"].Report(&first, statement.HostReady)
	if !strings.Contains(late.warnings, "unverified until it renews") || !strings.Contains(fmt.Sprint(err), "unverified") {
		t.Errorf("warned %q, and says of a report: %v", late.warnings, err)
	}
	renewed := p.Enrol(p.ByInstance(p.Cloud, "1"), "web-1", identity, 1)
	late.show("web-1", renewed)
	if hosts := early.show("web-1", renewed); hosts["web-1"].proof.Hash() != renewed.Hash() || early.warnings != "" {
		t.Errorf("the renewal was not taken: %s", early.warnings)
	}
	unverifiable := p.Enrol(p.ByInstance(brokertest.NewProvider(t, "cloud"), "1"), "web-1", identity, 2)
	if hosts := early.show("web-1", unverifiable); hosts["web-1"].proof.Hash() != renewed.Hash() {
		t.Error("a token that does not verify replaced one that did")
	}
}

func TestBrokersCannotReviveFormerPoolHost(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	c := newPoolClient(t, p)
	identity := brokertest.Key(t)
	pool, err := ssh.NewSignerFromKey(p.PoolKey)
	if err != nil {
		t.Fatal(err)
	}
	old := p.HostTokenBy("app", pool, "app-7", nil, func(token *statement.HostToken) {
		token.Pool = "app"
		token.Addresses = []string{brokertest.PoolAddress}
		token.Created = token.Created.Add(-statement.Day)
	})
	past := p.Enrol(old, "app-7", identity, -statement.Day)
	present := p.Enrol(p.ByKey("app-7"), "app-7", brokertest.Key(t), 0)
	c.show("app-7", past)
	c.show("app-7", present)
	c.show("", past)
	c.show("", past)                                    // also after the present one was forgotten
	c.show("app-7", p.Enrol(old, "app-7", identity, 0)) // only the machine itself can return

	// A host that could not be verified at first is not taken for a past one.
	c = newPoolClient(t, p)
	next := brokertest.NewProvider(t, "cloud")
	hosts := []statement.Proof{present, p.Enrol(p.ByInstance(next, "1"), "web-1", identity, -3600)}
	c.show("app-7", hosts...)
	p.Cloud = next
	c.revise(p.AddTo)
	c.show("app-7 web-1", hosts...)
}

func TestClientTracksPoolHostsJoiningAndLeaving(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	c := newPoolClient(t, p)
	stolen := brokertest.Key(t)
	one := p.Enrol(p.ByKey("app-1"), "app-1", brokertest.Key(t), 0)
	two := p.Enrol(p.ByKey("app-2"), "app-2", stolen, 0)
	c.show("app-1 app-2", one, two)
	c.show("app-2", two)

	identity, _ := statement.KeyOf(stolen.PublicKey())
	removal, err := statement.Sign(statement.Removal{Head: p.Head(statement.KindRemoval, "dave"), Name: "app-2",
		Identity: identity, Why: "stolen"}, p.Keys["dave"])
	if err == nil {
		_, err = c.VerifyHosts(api.Hosts{Removed: []statement.Proof{removal}})
	}
	if err != nil {
		t.Fatal(err)
	}
	c.revise(func(doc *policy.Document) { doc.Pools["app"].Labels["tier"] = "app" })
	if hosts := c.show("app-1", one, p.Enrol(p.ByKey("app-2"), "app-2", stolen, 1)); hosts["app-1"].Token.Labels["tier"] != "app" {
		t.Errorf("app-1 has the labels %v", hosts["app-1"].Token.Labels)
	}
	c.revise(func(doc *policy.Document) { delete(doc.Pools, "app") })
	c.show("", one)
}

// The first app-7 was stolen a year ago, and an operator removed it. The client was shown that removal.
func TestARemovedHostOfAPoolStaysRemoved(t *testing.T) {
	for name, between := range map[string]func(c *poolClient, other statement.Proof, remove func()){
		"its name went to another machine": func(c *poolClient, other statement.Proof, remove func()) {
			remove()
			c.show("app-1 app-7", other, c.Enrol(c.ByKey("app-7"), "app-7", brokertest.Key(t), 0))
			c.show("app-1", other) // a broker leaves the present app-7 out once
		},
		"it was dropped before it was removed": func(c *poolClient, other statement.Proof, remove func()) {
			c.show("app-1", other)
			remove()
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := brokertest.NewWithPools(t, nil)
			c := newPoolClient(t, p)
			stolen := brokertest.Key(t)
			pool, _ := ssh.NewSignerFromKey(p.PoolKey)
			old := p.HostTokenBy("app", pool, "app-7", nil, func(token *statement.HostToken) {
				token.Pool = "app"
				token.Addresses = []string{brokertest.PoolAddress}
				token.Created = token.Created.Add(-365 * statement.Day)
				token.Expires = token.Created + 3600
				token.NotAfter = token.Created + 3600
			})
			other := p.Enrol(p.ByKey("app-1"), "app-1", brokertest.Key(t), 0)
			c.show("app-1 app-7", other, p.Enrol(old, "app-7", stolen, 0))
			identity, _ := statement.KeyOf(stolen.PublicKey())
			removal := p.Deployment.Sign(statement.Removal{Head: p.Head(statement.KindRemoval, "dave"), Name: "app-7",
				Identity: identity, Why: "stolen"}, "dave")
			between(c, other, func() {
				if _, err := c.VerifyHosts(api.Hosts{Hosts: []api.HostView{{Enrolment: other}}, Removed: []statement.Proof{removal}}); err != nil {
					t.Fatal(err)
				}
			})
			c.show("app-1", other, p.Enrol(old, "app-7", stolen, 1))
			if !strings.Contains(c.warnings, "an operator removed it") {
				t.Errorf("warned %q", c.warnings)
			}
		})
	}
}

func TestAHostOfAPoolCannotClaimAnotherHostsKey(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	victim := brokertest.Key(t)
	attacker := brokertest.Key(t)
	key, _ := statement.KeyOf(victim.PublicKey())
	pool, _ := ssh.NewSignerFromKey(p.PoolKey)
	sign := func(body statement.Body, signers ...ssh.Signer) statement.Proof {
		proof, err := statement.Sign(body, signers...)
		if err != nil {
			t.Fatal(err)
		}
		return proof
	}
	claimAt := func(address string) statement.Proof {
		body, signers := p.DraftEnrolment(p.HostTokenBy("app", pool, "app-1", nil, func(token *statement.HostToken) {
			token.Pool = "app"
			token.Addresses = []string{address}
		}), "app-1", attacker)
		body.HostKeys = []statement.Key{key}
		return sign(body, signers...)
	}
	db1 := p.Enrolment("db1", "db", victim)
	sibling := p.Enrol(p.ByKey("app-2"), "app-2", victim, 0)

	c := newPoolClient(t, p)
	c.show("app-1", claimAt(brokertest.PoolAddress)) // brokers hide db1 at first
	c.show("db1", claimAt(brokertest.PoolAddress), db1)
	if !strings.Contains(c.warnings, "the ssh host key of db1") {
		t.Errorf("warned %q", c.warnings)
	}
	rekeyed := statement.Report{Head: p.Head(statement.KindReport, ""), What: statement.HostKeysChanged, Service: "pim-hostd",
		Sequence: 1, At: brokertest.Now(), HostKeys: []statement.Key{key}}
	rekeyed.Host = "app-1"
	hosts, err := c.VerifyHosts(api.Hosts{Hosts: []api.HostView{{Enrolment: db1},
		{Enrolment: p.Enrol(p.ByKey("app-1"), "app-1", attacker, 1), Rekeyed: new(sign(rekeyed, attacker))}}})
	if _, has := hosts["app-1"]; err != nil || has {
		t.Errorf("app-1 got the key by a report: %v", err)
	}

	c = newPoolClient(t, p)
	c.show("", sibling, claimAt(brokertest.PoolAddress)) // nothing says whose key it is
	c.show("app-2", sibling)
	c.show("app-2", sibling, claimAt(brokertest.PoolAddress))
	c.show("app-2", sibling, claimAt("["+brokertest.PoolAddress+"]:22"))
	c.show("app-1 app-2", sibling, claimAt("127.0.0.8")) // their image has the key
}
