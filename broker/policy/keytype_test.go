package policy_test

import (
	"crypto/rand"
	"maps"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/lib/agekey"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

const x25519Recipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"

func newKeyOf(keyType statement.KeyType) statement.Key {
	_, key, _ := keyType.NewKey(rand.Reader)
	return key
}

func newHybridRecipient() policy.Recipient {
	key, _ := agekey.New()
	return policy.Recipient(agekey.PublicKey(key))
}

func withBroker(edit func(*policy.Broker)) func(*policy.Document) {
	return func(d *policy.Document) {
		b1 := d.Brokers["b1"]
		edit(&b1)
		d.Brokers = map[statement.BrokerName]policy.Broker{"b1": b1}
	}
}

func withRecipients(recipients ...policy.Recipient) func(*policy.Document) {
	return func(d *policy.Document) {
		d.Recordings = &policy.Recordings{Recipients: recipients, Keep: statement.Day}
	}
}

func TestNewKeyTypeNeedsVersion9AndNeverRaisesTheVersion(t *testing.T) {
	chain := brokertest.New(t, nil).Chain
	for name, edit := range map[string]func(*policy.Document){
		"a user's key": func(d *policy.Document) {
			d.People = maps.Clone(d.People)
			d.People["zoe"] = policy.PersonEntry{Keys: []statement.Key{newKeyOf(statement.P384)}, Account: "zoe"}
		},
		"a CA":      withBroker(func(b *policy.Broker) { b.CA = newKeyOf(statement.P384) }),
		"a log key": withBroker(func(b *policy.Broker) { b.Log = newKeyOf(statement.MLDSA44) }),
		"an identity": withBroker(func(b *policy.Broker) {
			b.Identity = newKeyOf(statement.MLDSA44)
			b.Seal = newHybridRecipient()
		}),
		"a recipient": withRecipients(newHybridRecipient()),
	} {
		doc := *chain.Current()
		edit(&doc)
		next := chain.Next(doc, doc.Expires)
		if _, err := policy.Draft(next); err == nil || !strings.Contains(err.Error(), "policy renew --upgrade") {
			t.Errorf("%s under version %d: %v", name, next.V, err)
		}
		next.V = policy.NewKeysVersion
		if _, err := policy.Draft(next); err != nil {
			t.Errorf("%s under version 9: %v", name, err)
		}
	}
}

func TestKeysThatCannotWorkTogetherAreRefused(t *testing.T) {
	chain := brokertest.New(t, nil).Chain
	for want, edit := range map[string]func(*policy.Document){
		"cannot mix":               withRecipients(newHybridRecipient(), x25519Recipient),
		"requires a seal":          withBroker(func(b *policy.Broker) { b.Identity = newKeyOf(statement.MLDSA44) }),
		"the key type is ssh-mlds": withBroker(func(b *policy.Broker) { b.CA = newKeyOf(statement.MLDSA44) }),
	} {
		doc := *chain.Current()
		edit(&doc)
		doc.V = policy.Version
		if _, err := policy.Draft(doc); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
