package policy

import "pim-ssh/broker/statement"

// GrantKeyType returns the type of SSH key that clients should generate for grants. Brokers and hosts do not enforce
// it.
//
// The type is ECDSA if any broker has an ECDSA CA. Such a CA suggests that some hosts' sshd refuses Ed25519, and it
// would refuse Ed25519 user keys too. One ECDSA CA is enough, so that adding a broker with the default key type does
// not lock everybody out of those hosts.
func (d *Document) GrantKeyType() statement.KeyType {
	for _, broker := range d.Brokers {
		if broker.CA.Type() == statement.ECDSA.Algorithm() {
			return statement.ECDSA
		}
	}
	return statement.Ed25519
}
