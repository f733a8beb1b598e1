package invite

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// TokenKey returns the one-time key of a host's line. The letter in the line's mailbox is an operator's enrolment token
// for this key, and the reply is the ID of the machine that uses it.
func (l Line) TokenKey() ed25519.PrivateKey {
	seed := l.Derive("host token key")
	return ed25519.NewKeyFromSeed(seed[:])
}

// ProvisioningKey returns the key of a pool's line, which has no mailbox. The key depends only on the secret, because
// the pinned revision lists it. It is therefore valid until the stewards remove it, whatever the line's expiry.
func (l Line) ProvisioningKey() ed25519.PrivateKey {
	seed, _ := hkdf.Key(sha256.New, l.Secret[:], nil, "pim-ssh-invite: provisioning key", ed25519.SeedSize) // see Derive
	return ed25519.NewKeyFromSeed(seed)
}

// PoolIn returns the pool that lists the line's provisioning key.
func (l Line) PoolIn(doc *policy.Document) (statement.PoolName, bool) {
	key, _ := statement.KeyOfPublic(l.ProvisioningKey().Public()) // Ed25519 is always supported
	for name, pool := range doc.Pools {
		if slices.Contains(pool.Keys, key) {
			return name, true
		}
	}
	return "", false
}

// SSHCommand returns the command to print once a host has joined: a login to an account that a role gives there,
// preferably root.
func SSHCommand(doc *policy.Document, host statement.HostName, labels map[string]string) string {
	var accounts []statement.Account
	for _, role := range doc.Roles {
		if role.Hosts.Selects(host, labels) {
			accounts = append(accounts, role.Accounts...)
		}
	}
	switch {
	case len(accounts) == 0:
		return "ssh " + string(host)
	case slices.Contains(accounts, "root"):
		return "ssh root@" + string(host)
	}
	return "ssh " + string(slices.Min(accounts)) + "@" + string(host)
}
