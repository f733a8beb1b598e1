package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/feature"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// When a revision removes an operator's key, it lists the hashes of the host enrolments and removals that the key has
// signed. These hashes are called pins (policy.Pin), and clients trust no other message from that key. The checks in
// this file keep the list complete, because the key could sign more messages after the list was made.

// isAboutToPin reports whether a message was signed by an operator's key that the waiting revision will remove. That
// revision already contains the final list of the key's valid messages. A new message is not on the list, so nobody
// would trust it once the revision takes effect.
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

// pinsOfSigner looks up the key that signed a message in a revision's Pins, and returns the hashes of the messages that
// stay valid for that key. isRetired is true if the key is listed there and the revision no longer accepts its
// signature as an operator's.
func pinsOfSigner(next *policy.Document, signed statement.Proof) (pins []policy.Pin, isRetired bool) {
	opened, err := statement.Open(signed)
	if err != nil {
		return nil, false
	}
	pins, hasPins := next.Pins[opened.Signers[0].Key]
	return pins, hasPins && !next.AcceptsOperator(opened.Signers[0])
}

// checkPins checks a revision that removes an operator's key. The revision must list (pin) each host enrolment and
// removal that the key authorised in the last minute.
//
// Older messages are left to the steward's client, which has just checked them. Brokers must not check those: after a
// restore their list of hosts can be out of date, and they must still accept the revisions that were signed after the
// backup.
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
