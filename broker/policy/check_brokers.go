package policy

import (
	"fmt"
	"maps"
	"slices"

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

		c.checkBrokerKey(below(path, "identity"), broker.Identity, statement.ForBroker)
		c.checkBrokerKey(below(path, "ca"), broker.CA, statement.ForOpenSSH)
		c.checkBrokerKey(below(path, "log"), broker.Log, statement.ForBroker)
		if broker.Identity.IsNewType() != (broker.Seal != "") || (broker.Seal != "" && !broker.Seal.IsHybrid()) {
			c.report(below(path, "seal"), "an ML-DSA identity requires a seal, age1pq1…, and no other has one: copy "+
				"the whole line that pim-brokerd init prints")
		}
	}
}

// checkBrokerKey checks that a broker's key has only one purpose, and is not shared with another broker or a user. The
// path has the form brokers.NAME.PURPOSE.
func (c *checker) checkBrokerKey(path []string, key statement.Key, use statement.Use) {
	if !c.checkKey(path, key, use, fmt.Sprint("pim-brokerd setup or init, with --policy-version ", c.doc.V)) {
		return
	}

	broker := path[1]
	purpose := path[2]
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
