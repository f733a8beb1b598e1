package policy

import (
	"encoding/base64"
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// A host's enrolment token stays valid after the operator who signed it has left. But anyone with that operator's key
// could keep signing tokens under the old revision, and a compromised broker could present them. To prevent that,
// stewards can pin the key's messages: a revision lists their hashes, and no other message from the key is valid. Later
// revisions need not repeat the list. The same applies to an operator's signatures that lack MFA which the policy now
// requires.

// Pin names an enrolment or a removal by the first 128 bits of its hash, in base64.
type Pin string

const pinBytes = 16

// PinOf returns the pin of a statement.
func PinOf(p statement.Proof) Pin {
	hash := p.Hash()
	return Pin(base64.RawURLEncoding.EncodeToString(hash[:pinBytes]))
}

// Backing says whether an enrolment or removal that an operator once validly signed can still be trusted.
type Backing int

// The values of Backing. The zero value denies.
const (
	LeftOut  Backing = iota // stewards have pinned the key's messages, but not this message
	Unpinned                // The signature would no longer be accepted and the key has no pins, so the message could be backdated.
	Backed                  // the signature would still be accepted, or stewards have pinned the message
)

// BackingOf is BackingOfSigner for a signature that shows no MFA.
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
