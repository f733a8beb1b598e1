package policy

import (
	"cmp"
	"errors"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
)

// NewKeysVersion is the first version that has P-384, P-521 and post-quantum keys. No program creates or reports such a
// key for an older policy, which hosts and clients of release 0.7.0 may be using.
const NewKeysVersion = 9

// KeyTypeIn returns the type of a new key under a version of the policy. The wanted type is that of a flag, or "".
func KeyTypeIn(version int, wanted statement.KeyType) statement.KeyType {
	switch {
	case version >= NewKeysVersion:
		return cmp.Or(wanted, statement.P384)
	case wanted == statement.P384:
		return statement.P256
	}
	return cmp.Or(wanted, statement.Ed25519)
}

// KeyType returns the type of a new key that only pim-ssh checks, such as a token's or a session's.
func (d *Document) KeyType() statement.KeyType { return KeyTypeIn(d.V, "") }

// GrantKeyType returns the type of a new key that sshd checks, such as a grant's. Brokers and hosts do not enforce it.
//
// It follows the CAs, because some hardening guides forbid ECDSA, and FIPS forbids Ed25519. One ECDSA CA is enough,
// since every host must then accept ECDSA.
func (d *Document) GrantKeyType() statement.KeyType {
	keyType := statement.Ed25519
	for _, broker := range d.Brokers {
		if broker.CA.IsNewType() {
			return statement.P384
		}
		if broker.CA.Is(statement.P256) {
			keyType = statement.P256
		}
	}
	return keyType
}

// AcceptsTypeOf reports whether the document's version has the key's type.
func (d *Document) AcceptsTypeOf(key statement.Key) bool {
	return d.V >= NewKeysVersion || !key.IsNewType()
}

// HostKeysToReport returns those of sshd's host keys that every user of this policy can read.
func (d *Document) HostKeysToReport(keys []statement.Key) ([]statement.Key, error) {
	if !slices.ContainsFunc(keys, d.AcceptsTypeOf) {
		return nil, errors.New("sshd's host keys require policy version 9: add an Ed25519 or RSA host key, or have a " +
			"steward run pim-ssh policy renew --upgrade")
	}
	return lists.Keep(keys, d.AcceptsTypeOf), nil
}

// checkKey reports whether a key is valid for its purpose. The hint says how to make one for an older policy.
func (c *checker) checkKey(path []string, key statement.Key, use statement.Use, hint string) bool {
	err := key.CheckUse(use)
	if !c.isDecoded || key.IsPasskey() {
		_, err = use.Parse(string(key))
	}
	if err != nil {
		c.report(path, "%v", err)
	} else if key.IsNewType() {
		c.checkNewKey(path, "a key of type "+key.Type(), hint)
	}
	return err == nil
}

const olderKeyHint = "ssh-keygen -t ed25519"

// checkNewKey refuses a type of key that the document's version does not have. Unlike a setting, a key does not raise
// the version by itself, because users do not choose its type: a new colleague's key must not cut off older hosts.
func (c *checker) checkNewKey(path []string, what, hint string) {
	if c.doc.V < NewKeysVersion {
		c.report(path, "%s requires policy version %d, but this deployment has version %d: once every program is "+
			"upgraded, run pim-ssh policy renew --upgrade; until then, make a key with: %s", what, NewKeysVersion, c.doc.V, hint)
	}
}
