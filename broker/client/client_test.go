package client

import (
	"context"
	"crypto/rand"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// join returns the client of a user who has joined the deployment, but has not contacted a broker yet.
func join(t testing.TB, d *brokertest.Deployment, person statement.Person) *Client {
	t.Helper()
	return joinWith(t, d, Config{Dir: t.TempDir(), Person: person, Signer: d.Keys[person]})
}

func joinWith(t testing.TB, d *brokertest.Deployment, config Config) *Client {
	t.Helper()
	file, err := FormatChainFile(d.Chain.Proofs())
	if err != nil {
		t.Fatal(err)
	}
	c, err := Join(config, file)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestRequestIsApprovedAndYieldsACertificate(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	b := startBroker(t)
	config := Config{Dir: t.TempDir(), Person: "alice", Signer: b.Keys["alice"], Broker: b.address}
	if err := joinWith(t, b.Deployment, config).Pin(); err != nil {
		t.Fatal(err)
	}
	c, err := Connect(ctx, config)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	body, err := c.NewRequest("db-admin", "db1")
	if err != nil {
		t.Fatal(err)
	}
	_, key, err := NewKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	body.Reason = "INC-42"
	body.Keys = []statement.Key{key}
	request, err := c.Request(ctx, body)
	if err != nil {
		t.Fatal(err)
	}
	waited := 0
	granted, err := c.Wait(ctx, request, func(Request) { waited++ })
	if err != nil {
		t.Fatal(err)
	}
	if waited != 1 || granted.Grant == nil || granted.Decisions[0].Person != "bob" {
		t.Errorf("called progress %d times, want once; granted %+v", waited, granted)
	}
	certificate, err := c.Certificate(ctx, &granted, key)
	if err != nil {
		t.Fatal(err)
	}
	if certificate.ValidPrincipals[0] != granted.Grant.Stem.Principal() {
		t.Errorf("the certificate is for %v", certificate.ValidPrincipals)
	}
	if _, err := c.End(ctx, statement.End{How: statement.Return, Grant: string(granted.GrantID())}); err != nil {
		t.Fatal(err)
	}
	if end, is := b.filed[len(b.filed)-1].(statement.End); !is || end.Person != "alice" {
		t.Errorf("the last statement is %+v, want alice's end", b.filed[len(b.filed)-1])
	}
}

func TestClientCannotBeOpenedBeforeItJoinsADeployment(t *testing.T) {
	if _, err := Open(Config{Dir: t.TempDir()}); err != ErrNotJoined {
		t.Errorf("got %v", err)
	}
}

// A key without a touch signs nothing that needs one, so nobody files it in vain.
func TestClientRefusesToSignWithPlainKeyIfSecurityKeyIsRequired(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.Factors.Ask = policy.SecurityKey
		doc.Roles["db-admin"] = role
		alice := doc.People["alice"]
		securityKey, err := statement.KeyOf(signtest.SecurityEd25519("alice").PublicKey())
		if err != nil {
			t.Fatal(err)
		}
		alice.Keys = append(alice.Keys, securityKey)
		doc.People["alice"] = alice
	})
	c := join(t, d, "alice")
	body, err := c.NewRequest("db-admin", "db1")
	if err != nil {
		t.Fatal(err)
	}
	_, key, _ := NewKey(rand.Reader)
	body.Reason = "INC-42"
	body.Keys = []statement.Key{key}
	_, err = c.Request(t.Context(), body)
	if broker.KindOf(err) != broker.Denied || !strings.Contains(err.Error(), "a security key must sign this") {
		t.Errorf("got %v", err)
	}
}
