package policy

import (
	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
)

// CheckKeyOwner refuses keys that belong to someone else in the policy.
func CheckKeyOwner(doc *Document, holder statement.Person, keys ...statement.Key) error {
	for _, key := range keys {
		if owner, owned := doc.KeyOwner(key); owned && owner != holder {
			return refusal.Refuse(refusal.Denied, "key-taken", key.Fingerprint(), owner, holder)
		}
	}
	return nil
}
