package client

import (
	"crypto/rand"
	"net/http"
	"strconv"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestClientThatWasAwayFollowsABrokerWithANewIdentity(t *testing.T) {
	d := brokertest.New(t, nil)
	file, err := FormatChainFile(d.Chain.Proofs())
	if err != nil {
		t.Fatal(err)
	}
	private, signer := brokertest.PrivateKey(t)
	d.BrokerKey = private
	d.AdoptPolicy(d.SignPolicy(d.NextPolicy(func(doc *policy.Document) {
		b1 := doc.Brokers["b1"]
		b1.Identity = signtest.Public(signer)
		doc.Brokers = map[statement.BrokerName]policy.Broker{"b1": b1}
	}), "dave"))

	b := startBrokerOf(t, d)
	b.routes.HandleFunc("GET 127.0.0.1/v1/policy", func(w http.ResponseWriter, r *http.Request) {
		after, _ := strconv.Atoi(r.FormValue("after"))
		b.answer(w, api.Policies{Policies: d.Chain.Proofs()[after:]})
	})
	c, err := Join(Config{Dir: t.TempDir(), Broker: b.address, Random: rand.Reader}, file)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Update(t.Context()); err != nil || c.Chain().Ref() != d.Chain.Ref() {
		t.Errorf("the client has revision %d: %v", c.Chain().Ref().Revision, err)
	}
}
