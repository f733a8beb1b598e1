package policy

import (
	"encoding/base64"
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// A host's token stays valid when its operator leaves. But whoever has that operator's key can go on signing tokens
// under the old revision, and a lying broker can show them. So stewards can pin what the key has signed: a revision
// lists it, and nothing else of that key counts. Later revisions need not repeat the list. The same holds for
// an operator's signatures that lack the MFA which the policy has come to require.

// Pin names an enrolment or a removal by the first 128 bits of its hash, in base64.
type Pin string

const pinBytes = 16

// PinOf returns the pin of a statement.
func PinOf(p statement.Proof) Pin {
	hash := p.Hash()
	return Pin(base64.RawURLEncoding.EncodeToString(hash[:pinBytes]))
}

// Backing says who stands behind an enrolment or a removal that was validly signed by an operator.
type Backing int

// The closed set of backings. The zero value denies.
const (
	LeftOut  Backing = iota // stewards have pinned what its key signed, and it is not among that
	Unpinned                // its signature would not be accepted today, so it may have been signed at any time
	Backed                  // its signature would still be accepted, or stewards have pinned it
)

// BackingOf is BackingOfSigner for a signature that shows no MFA.
//
// Deprecated: use BackingOfSigner.
func (c Chain) BackingOf(p statement.Proof, key statement.Key, revision uint64) Backing {
	return c.BackingOfSigner(p, statement.Signer{Key: key}, revision)
}

// BackingOfSigner returns the backing of a statement that an operator signed under a revision.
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
