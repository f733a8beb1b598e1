package ledger

import (
	"errors"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// When an operator removes this host from the deployment, the brokers send it the signed removal and nothing more. The
// host ends all sessions under grants and never starts another. It keeps enforcing, so that removing a host does not
// give anyone access to it. Root can then undo pim-ssh's changes to /etc, or enrol the machine again.

// takeRemoval verifies a signed message that removes this host. If it is valid, takeRemoval stops new sessions, saves
// the message, and then ends all grants.
//
// The signer must have been an operator in the policy revision that the message names. That alone would let a former
// operator sign a new removal that names an old revision. So the policy can list which of that key's signatures remain
// valid. If it has such a list, the removal must be on it.
func (r *Receiver) takeRemoval(p statement.Proof) error {
	l := r.ledger
	removal, err := hostverify.VerifyRemoval(l.Chain(), p)
	body := removal.Body()
	if broker.KindOf(err) == broker.Unavailable {
		return ErrStartOver
	}
	if err == nil && !storage.IsKey(l.enrolment.Identity, body.Identity) {
		err = fmt.Errorf("it is for a different machine, %s", body.Name)
	}
	if err == nil && l.Chain().BackingOfSigner(p, removal.Signature(), body.Policy.Revision) == policy.LeftOut {
		err = hostverify.ErrNotPinned
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidRemoval, err)
	}

	removed := storage.RemovedError{Removal: body}
	l.setStop(hostRemoved, removed)
	err = l.agentDir.PutJSON(p, storage.RemovalFile)
	l.log.Warn("THIS HOST WAS REMOVED FROM THE DEPLOYMENT: sessions under grants are being ended, and new ones are refused",
		"operator", body.Person, "signed", body.Created, "why", body.Why, "try", storage.RemovedHint)
	l.RevokeAll("this host was removed")
	return errors.Join(removed, err)
}
