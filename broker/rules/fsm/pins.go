package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
)

// A policy revision that removes an operator's key also lists the host enrolments and removals that the key has signed.
// The hashes in that list are called pins (policy.Pin). Clients trust no other message from that key.
//
// The operator could sign more messages between the making of the list and the adoption of the revision. The checks in
// this file keep such messages from being left off the list.

// isAboutToPin reports whether a message was signed with an operator's key that a delayed policy revision is about to
// remove. That revision already lists the key's messages that will stay valid. A new message is not on the list, so
// nobody would trust the message once the revision takes effect.
func (s *State) isAboutToPin(signed statement.Proof) bool {
	if s.announced == nil {
		return false
	}
	next, err := policy.Parse(s.announced.Proof.Payload)
	if err != nil {
		return false
	}
	_, isRetired := pinsOfSigner(next, signed)
	return isRetired
}

// pinsOfSigner finds the key that signed a message, and returns that key's entry in next.Pins: the hashes of its
// messages that stay valid. isRetired is true if there is such an entry, and the revision no longer accepts the signer
// as an operator.
func pinsOfSigner(next *policy.Document, signed statement.Proof) (pins []policy.Pin, isRetired bool) {
	opened, err := statement.Open(signed)
	if err != nil {
		return nil, false
	}
	pins, hasPins := next.Pins[opened.Signers[0].Key]
	return pins, hasPins && !next.AcceptsOperator(opened.Signers[0])
}

// checkPins checks a revision that removes an operator's key. Such a revision lists the host enrolments and removals
// from that key that stay valid. It is refused if the list misses a message from the last minute.
//
// Older messages need no check here, because the steward's client has just checked them. Checking them would even do
// harm. After a restore from a backup, the brokers' list of hosts can be out of date, yet they must accept the
// revisions that were signed after the backup.
func (t *transition) checkPins(next *policy.Document, hash statement.Hash) error {
	isWaiting := t.state.announced != nil && t.state.announced.Proof.Hash() == hash
	if t.rules < feature.OutdatedPinCheck || len(next.Pins) == 0 || isWaiting {
		return nil
	}

	isLeftOut := func(message, signed statement.Proof) bool {
		pins, isRetired := pinsOfSigner(next, signed)
		return isRetired && !slices.Contains(pins, policy.PinOf(message))
	}
	for h := range t.state.HostList().All() {
		if t.now <= h.At.Add(MaxAge) && isLeftOut(h.Enrolment, bodyOf[statement.Enrolment](h.Enrolment).Token) {
			return broker.Refuse(broker.Conflict, "policy-pins-outdated", h.Name, next.Revision)
		}
	}
	for h := range t.state.RemovedHosts() {
		if t.now <= h.At.Add(MaxAge) && isLeftOut(h.Removal, h.Removal) {
			return broker.Refuse(broker.Conflict, "policy-pins-outdated", h.Name, next.Revision)
		}
	}
	return nil
}
