package fsm

import (
	"cmp"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// BlockedKeys returns the blocked keys, the oldest first. A key stays blocked after it has left the policy, so that an
// old copy of policy.yaml does not bring it back.
func (s *State) BlockedKeys() []broker.BlockedKey {
	return slices.SortedFunc(maps.Values(s.blocked), func(a, b broker.BlockedKey) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Key, b.Key))
	})
}

// FirstListed returns the index of the event that adopted the first policy revision to list key.
func (s *State) FirstListed(key statement.Key) (index uint64, isListed bool) {
	if revision := s.chain.FirstListed(key); revision != 0 {
		return s.adopted[revision-1], true
	}
	return 0, false
}

// CheckNotBlocked returns an error if the key is blocked.
//
// The signatures on a proposed policy revision get this check, but those on a fully signed revision do not. Otherwise a
// single operator could prevent all policy changes by blocking the stewards' keys.
func (s *State) CheckNotBlocked(key statement.Key) error {
	if b, blocked := s.blocked[key]; blocked {
		return broker.Refuse(broker.Denied, "key-blocked", key.Fingerprint(), b.Of, b.By)
	}
	return nil
}

// checkSignerNotBlocked refuses a message signed by a blocked key. For an enrolment, it checks the key that signed the
// enrolment token.
func (s *State) checkSignerNotBlocked(o statement.Opened) error {
	if enrolment, is := o.Body.(statement.Enrolment); is {
		return s.CheckNotBlocked(signerOf(enrolment.Token))
	}
	return s.CheckNotBlocked(o.Signers[0].Key)
}

// signerOf returns the key that signed a proof. Decide must already have verified the proof.
func signerOf(p statement.Proof) statement.Key {
	o, err := statement.Open(p)
	if err != nil {
		return ""
	}
	return o.Signers[0].Key
}

// blockKeys handles a message that blocks keys. Before rules version 6, only keys in the current policy can be blocked.
func (t *transition) blockKeys(b statement.Block, p statement.Proof) error {
	if err := broker.CheckMayBlock(t.chain.Current(), b); err != nil {
		return err
	}
	for _, key := range b.Keys {
		if t.rules < feature.BlockingFormerKeys && !t.chain.Current().HoldsKey(b.Of, key) {
			return broker.Refuse(broker.Missing, "block-foreign-key", key.Fingerprint(), b.Of)
		}
		if err := t.checkBlockable(b.Of, key); err != nil {
			return err
		}
	}

	t.addEvent(&event.KeysBlocked{Person: b.Person, Of: b.Of, Proof: p})
	t.endBlocked(b.Person, func(r *Request) error {
		if key := r.signedWith(b); key != "" {
			return broker.Refuse(broker.Denied, "key-blocked", key.Fingerprint(), b.Of, b.Person)
		}
		return nil
	})
	return nil
}

// endBlocked ends each open request and grant for which the refusal callback returns an error. It also ends the
// extensions of such a grant, because otherwise access would come back at the grant's original end time.
func (t *transition) endBlocked(by statement.Person, refusal func(*Request) error) {
	for _, stem := range lists.SortedKeys(t.state.open) {
		r := t.state.requests[stem]
		err := refusal(r)
		for base := t.state.baseOf(r); err == nil && base != nil && base.live(t.now); base = t.state.baseOf(base) {
			err = refusal(base)
		}
		if err != nil {
			t.endRequest(r, by, t.reasonFor(err))
		}
	}
}

// signedWith returns a key in b that signed the request, one of its approvals or one of its certificate requests. It
// returns "" if there is none.
func (r *Request) signedWith(b statement.Block) statement.Key {
	var signed []statement.Proof
	if r.Body.Person == b.Of {
		signed = append(slices.Clone(r.Dossier.Certificates), r.Dossier.Request)
	}
	for i, approval := range r.approvals {
		if approval.Person == b.Of {
			signed = append(signed, r.Dossier.Decisions[i])
		}
	}
	for _, p := range signed {
		if key := signerOf(p); slices.Contains(b.Keys, key) {
			return key
		}
	}
	return ""
}

// unblockKeys handles an unblock. It does not bring back the requests and grants that the block ended.
func (t *transition) unblockKeys(b statement.Block, p statement.Proof) error {
	if err := broker.CheckMayLift(t.chain.Current(), b); err != nil {
		return err
	}
	for _, key := range b.Keys {
		if t.state.blocked[key].Of != b.Of {
			return broker.Refuse(broker.Missing, "block-missing", key.Fingerprint())
		}
	}
	t.addEvent(&event.KeysUnblocked{Person: b.Person, Of: b.Of, Proof: p})
	return nil
}

func (s *State) applyBlock(p statement.Proof) {
	b := bodyOf[statement.Block](p)
	for _, key := range b.Keys {
		if b.Lift {
			delete(s.blocked, key)
		} else if _, already := s.blocked[key]; !already {
			s.blocked[key] = broker.BlockedKey{Key: key, Of: b.Of, By: b.Person, At: s.now, Why: b.Why}
		}
	}
}

// checkBlockable checks that a key which is to be blocked belongs to the given user. The user's former keys are
// accepted too, because hosts with an older policy may still trust them. From rules version 8, so is a key that a
// proposed or delayed revision would give the user.
func (t *transition) checkBlockable(of statement.Person, key statement.Key) error {
	if slices.Contains(broker.Unblockable(t.chain.Current()), key) {
		return broker.Refuse(broker.Denied, "block-custodian", key.Fingerprint())
	}
	owner, _ := t.chain.LastOwner(key)
	if owner == of || (owner == "" && t.rules >= feature.BlockingWaitingKeys && t.isWaitingKey(of, key)) {
		return nil
	}
	return broker.Refuse(broker.Missing, "block-foreign-key", key.Fingerprint(), of)
}

// isWaitingKey reports whether an upcoming policy revision would give the key to the user. That revision may be waiting
// for signatures, or for its delay to pass.
func (t *transition) isWaitingKey(of statement.Person, key statement.Key) bool {
	lists := func(revision statement.Proof) bool {
		doc, err := policy.Parse(revision.Payload)
		return err == nil && doc.HoldsKeyOrPasskey(of, key)
	}
	proposal, isProposed := t.state.Proposal(t.now)
	announced, isAnnounced := t.state.Announced()
	return (isProposed && lists(*proposal.Proof)) || (isAnnounced && lists(announced.Proof))
}
