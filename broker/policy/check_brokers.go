package policy

import (
	"maps"
	"slices"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

func (c *checker) checkBrokers() {
	if len(c.doc.Brokers) == 0 {
		c.report(at("brokers"), "is empty: at least one broker is required to handle requests")
	}

	c.keyPurposes = map[statement.Key]string{}
	addresses := map[string]statement.BrokerName{}
	for _, name := range slices.Sorted(maps.Keys(c.doc.Brokers)) {
		broker := c.doc.Brokers[name]
		path := at("brokers", string(name))
		if _, err := statement.ParseBrokerName(string(name)); err != nil {
			c.report(path, "%v", err)
		}
		if !Dialable(broker.Address) {
			c.report(below(path, "address"), "%q is not host:port, such as b1.example.org:7443", broker.Address)
		}
		if other, taken := addresses[broker.Address]; taken {
			c.report(below(path, "address"), "is already the address of broker %s", other)
		}
		addresses[broker.Address] = name

		c.checkBrokerKey(below(path, "identity"), broker.Identity)
		c.checkBrokerKey(below(path, "ca"), broker.CA)
		c.checkBrokerKey(below(path, "log"), broker.Log)
	}
}

// checkBrokerKey checks that a broker's key has only one purpose, and is not shared with another broker or a user. The
// path has the form brokers.NAME.PURPOSE.
func (c *checker) checkBrokerKey(path []string, key statement.Key) {
	if _, err := statement.ParseKey(string(key)); err != nil {
		c.report(path, "%v", err)
		return
	}

	broker := path[1]
	purpose := path[2]
	if purpose == "identity" && key.Type() != ssh.KeyAlgoED25519 {
		c.report(path, "must be an ssh-ed25519 key, because it is the broker's TLS key")
	}
	if purpose == "log" && key.Type() != ssh.KeyAlgoED25519 {
		c.report(path, "must be an ssh-ed25519 key, because it signs audit log checkpoints")
	}

	if key.SecurityKey() {
		c.report(path, "is a security key, but a broker cannot use a key that requires a touch")
	}
	if owner, held := c.doc.KeyOwner(key); held {
		c.report(path, "is a key of %s: a user and a broker cannot share a key", owner)
	}
	if other, taken := c.keyPurposes[key]; taken {
		c.report(path, "is already the %s: use a separate key for each purpose", other)
	}
	c.keyPurposes[key] = purpose + " of broker " + broker
}
