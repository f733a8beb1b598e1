package client

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func FuzzTap(f *testing.F) {
	doc := &policy.Document{People: map[statement.Person]policy.PersonEntry{}}
	brokertest.AddPasskeys(doc, "bob", "carol")
	d := Draft{Kind: statement.KindSession, Payload: []byte("a nonce")}
	data, client, signature := brokertest.Passkey("bob").Get(d.Challenge())
	if who, err := WhoTapped(doc, d, Tap{data, client, signature}); who != "bob" {
		f.Fatal(who, err)
	}
	elsewhere := brokertest.Passkey("carol")
	elsewhere.Origin += ":8443"
	f.Add(data, client, signature)
	f.Add(data[:36], client, signature)
	data, client, signature = elsewhere.Get(d.Challenge())
	f.Add(data, client, signature)
	data, client, signature = brokertest.Passkey("carol").Get([]byte("other bytes"))
	f.Add(data, client, signature)
	f.Fuzz(func(t *testing.T, data, client, signature []byte) {
		if who, err := WhoTapped(doc, d, Tap{data, client, signature}); err == nil && who != "bob" {
			t.Errorf("%s did not sign this on the page", who)
		}
	})
}
