package policy

import "pim-ssh/broker/statement"

// GrantKeyType returns the type of key that clients generate for grants. It is ECDSA if any broker's CA is, because an
// sshd that refuses Ed25519 CAs also refuses Ed25519 user keys. One such CA is enough, so that adding a broker with the
// default key type does not lock everybody out of those hosts. Nothing enforces this: brokers and hosts accept any
// type.
func (d *Document) GrantKeyType() statement.KeyType {
	for _, broker := range d.Brokers {
		if broker.CA.Type() == statement.ECDSA.Algorithm() {
			return statement.ECDSA
		}
	}
	return statement.Ed25519
}
