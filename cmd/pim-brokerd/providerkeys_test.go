package main

import (
	"crypto/rand"
	"errors"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestFollowerAsksTheLeaderToFetchAnIdentityProvidersNewKey(t *testing.T) {
	corp := issuertest.New(t)
	corp.Add(issuertest.User{Name: "zoe"})
	r := newTestClusterWithPolicy(t, func(doc *policy.Document) {
		doc.Issuers = map[statement.IssuerName]policy.Issuer{"corp": corp.Issuer()}
	})
	metric := r.serveMetrics()
	signIn := func() *api.Client {
		key := brokertest.Key(t)
		salt := brokertest.Nonce()
		chain := r.deployment.Chain
		token := corp.Token(t, "zoe", statement.Commitment(chain.Deployment(), signtest.Public(key), salt))
		r.deployment.SignedIn("zoe@corp", key, statement.SignIn{Issuer: "corp", Token: token, Salt: salt})
		reader := &api.Reader{Person: "zoe@corp", Deployment: chain.Deployment(), Policy: chain.Ref,
			Signer: brokertest.Key(t), Now: brokertest.Now, Random: rand.Reader}
		session := r.deployment.Sign(statement.Session{Head: r.deployment.Head(statement.KindSession, "zoe@corp"),
			Key: signtest.Public(reader.Signer), Until: brokertest.Now() + 600}, "zoe@corp")
		reader.Session = &session
		client, err := api.NewClient(api.Config{Policy: chain.Current(), Reader: reader,
			Address: r.brokers[r.follower()].address})
		r.must(err)
		t.Cleanup(client.Close)
		return client
	}
	wantToRead := func(client *api.Client) {
		who, err := untilAnswered(func() (api.Whoami, error) { return client.Whoami(t.Context()) })
		r.must(err)
		if who.Person != "zoe@corp" {
			t.Errorf("zoe is %s", who.Person)
		}
	}
	wantToRead(signIn())
	corp.Rotate(t)
	zoe := signIn()
	corp.Down()
	r.waitFor("the follower to name the provider", func() bool {
		_, err := zoe.Whoami(t.Context())
		return errors.Is(err, api.ErrProvider)
	})
	if failing := metric(`pim_broker_issuer_failing{issuer="corp"}`); failing != 1 {
		t.Errorf("%v brokers say that the provider fails; want the leader alone", failing)
	}
	corp.Up()
	wantToRead(zoe)
}
