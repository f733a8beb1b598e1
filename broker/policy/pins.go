package policy

import (
	"encoding/base64"
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// A host's enrolment token stays valid after the operator who signed it has left. That is a risk: anyone with the
// operator's old key could sign new tokens that name an old policy revision, and a compromised broker could present
// them as old tokens.
//
// To prevent that, stewards can "pin" the key's genuine messages by listing their hashes in a revision. From then on,
// no other message from that key is valid, even if later revisions do not repeat the list.
//
// Pins work the same way for messages that an operator signed without MFA, once the policy requires MFA.

// Pin identifies a signed host enrolment or removal that stewards have confirmed as genuine. It is the first 128 bits
// of the message's hash, in base64.
type Pin string

const pinBytes = 16

// PinOf returns the shortened hash by which a policy lists a signed message in Document.Pins.
func PinOf(p statement.Proof) Pin {
	hash := p.Hash()
	return Pin(base64.RawURLEncoding.EncodeToString(hash[:pinBytes]))
}

// Backing says whether an enrolment or removal that an operator once validly signed can still be trusted.
type Backing int

// The values of Backing. The zero value means that the message is not trusted.
const (
	// LeftOut means that stewards have listed the signing key's genuine messages in Document.Pins, and this message is
	// not among them.
	LeftOut Backing = iota
	// Unpinned means that the current policy would not accept the signature, and stewards have not listed the key's
	// genuine messages. The message may be genuine, or a backdated forgery.
	Unpinned
	// Backed means that the message can be trusted: the current policy would still accept its signature, or stewards
	// have listed it in Document.Pins.
	Backed
)

// BackingOf says whether a message that an operator signed can still be trusted. It assumes that the operator signed
// without MFA.
//
// Deprecated: use BackingOfSigner.
func (c Chain) BackingOf(p statement.Proof, key statement.Key, revision uint64) Backing {
	return c.BackingOfSigner(p, statement.Signer{Key: key}, revision)
}

// BackingOfSigner says whether a message that an operator signed under the given revision can still be trusted.
func (c Chain) BackingOfSigner(p statement.Proof, signer statement.Signer, revision uint64) Backing {
	if c.Current().AcceptsOperator(signer) {
		return Backed
	}
	backing := Unpinned
	for pinnedIn := range c.changes(revision, TopicPins+" "+Topic(signer.Key)) {
		pins := c.Until(pinnedIn).Current().Pins[signer.Key]
		if _, listed := slices.BinarySearch(pins, PinOf(p)); listed {
			return Backed
		}
		backing = LeftOut
	}
	return backing
}

func (c *checker) checkPins() {
	if len(c.doc.Pins) > 0 {
		c.checkVersion(at("pins"), 5)
	}
	for _, key := range slices.Sorted(maps.Keys(c.doc.Pins)) {
		path := at("pins", string(key))
		if _, err := statement.ParseKey(string(key)); err != nil {
			c.report(path, "%v", err)
		}
		if c.doc.AcceptsOperator(statement.Signer{Key: key, Presence: key.SecurityKey()}) {
			c.report(path, "is still an operator's key")
		}

		checkSet(c, path, c.doc.Pins[key])
		for _, pin := range c.doc.Pins[key] {
			if b, err := base64.RawURLEncoding.Strict().DecodeString(string(pin)); err != nil || len(b) != pinBytes {
				c.report(path, "%.40q is not %d bytes in base64", pin, pinBytes)
			}
		}
	}
}
