package policy

import (
	"encoding/base64"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
)

// A host's enrolment token stays valid after the operator who signed it has left. That is a risk, because anyone with
// the operator's old key could forge a backdated token. The token would name an old policy revision, in which the key
// was still valid, and a compromised broker could claim that it was signed back then.
//
// To prevent that, stewards can "pin" the key's genuine messages by listing their hashes in a revision. From then on,
// no other message from that key is valid, even if later revisions do not repeat the list.
//
// The same risk arises when the policy starts to require MFA from operators. Stewards can then pin the messages that
// were signed without MFA.

// Pin identifies a signed host enrolment or removal that stewards have confirmed as genuine. It is the first 128 bits
// of the message's hash, in base64.
type Pin string

const pinBytes = 16

// PinOf returns the shortened hash of a signed host enrolment or removal. Stewards list this hash in the policy to
// confirm that the message is genuine.
func PinOf(p statement.Proof) Pin {
	hash := p.Hash()
	return Pin(base64.RawURLEncoding.EncodeToString(hash[:pinBytes]))
}

// Backing says whether an old host enrolment or removal can still be trusted. The operator's signature was valid under
// an earlier policy, but the operator may have left since.
type Backing int

// The values of Backing. The zero value is LeftOut, so a message is untrusted by default.
const (
	// LeftOut means that the message is not trusted. Stewards have listed all genuine messages from its signing key in
	// the policy (Document.Pins), and this message is not on that list.
	LeftOut Backing = iota
	// Unpinned means that the message could be either genuine or a backdated forgery. The current policy would not
	// accept its signature, and stewards have not said which of that key's messages are genuine.
	Unpinned
	// Backed means that the message can be trusted. Either the current policy would still accept its signature, or
	// stewards have confirmed the message by listing its hash in the policy (Document.Pins).
	Backed
)

// BackingOfSigner says whether a host enrolment or removal can still be trusted, given that the operator who signed it
// may have left. The revision argument is the policy revision that the message names.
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
	for _, key := range lists.SortedKeys(c.doc.Pins) {
		path := at("pins", string(key))
		c.checkKey(path, key, statement.ForUser, olderKeyHint)
		if c.doc.AcceptsOperator(statement.Signer{Key: key, Presence: key.SecurityKey()}) {
			c.report(path, "is still an operator's key")
		}

		c.checkSet(path, c.doc.Pins[key])
		for _, pin := range c.doc.Pins[key] {
			if b, err := base64.RawURLEncoding.Strict().DecodeString(string(pin)); err != nil || len(b) != pinBytes {
				c.report(path, "%.40q is not %d bytes in base64", pin, pinBytes)
			}
		}
	}
}
