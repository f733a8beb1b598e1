package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/feature"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// A revision that retires an operator's key lists ("pins") the enrolments and removals that the key has signed. Clients
// trust only the pinned messages, so the key must sign no further enrolments or removals once the list is drawn up.

// isAboutToPin reports whether the delayed revision retires the key that signed a message. That revision's pins would
// not include the message, so nobody would trust the message afterwards.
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

// pinsOfSigner reports whether a revision retires the key that signed a message, and returns the revision's pins for
// that key.
func pinsOfSigner(next *policy.Document, signed statement.Proof) (pins []policy.Pin, isRetired bool) {
	opened, err := statement.Open(signed)
	if err != nil {
		return nil, false
	}
	pins, hasPins := next.Pins[opened.Signers[0].Key]
	return pins, hasPins && !next.AcceptsOperator(opened.Signers[0])
}

// checkPins refuses a new revision whose pins omit a host enrolment or removal from the last minute. The steward's
// client has just checked older enrolments and removals. Brokers must not repeat that check, because after a restore
// they have to accept revisions that are newer than their list of hosts.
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
