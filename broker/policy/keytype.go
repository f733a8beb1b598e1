package policy

import "pim-ssh/broker/statement"

// GrantKeyType returns the type of the keys that clients make for grants. A deployment chooses ECDSA by its CAs, since
// an sshd that refuses Ed25519 does so for both. One such CA is enough: a broker that is added with the default key
// must not lock everybody out of those hosts. Brokers and hosts take a key of any type, so nothing checks this.
func (d *Document) GrantKeyType() statement.KeyType {
	for _, broker := range d.Brokers {
		if broker.CA.Type() == statement.ECDSA.Algorithm() {
			return statement.ECDSA
		}
	}
	return statement.Ed25519
}
