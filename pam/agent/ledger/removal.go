package ledger

import (
	"errors"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// When an operator removes this host from the deployment, the brokers send it the signed removal and nothing more.
// The host ends everything that runs under grants and never starts anything again. It continues to refuse, because a
// removed host must not become an open one. Root can restore /etc, or enrol the machine again.

// takeRemoval verifies a signed message that removes this host. The signer must have been an operator in the policy
// revision that the message names. That can be any old revision, so stewards may list which of a key's signatures
// remain valid, and the message must then be on that list. A valid removal stops new sessions, is saved, and then ends
// all grants.
func (r *Receiver) takeRemoval(p statement.Proof) error {
	l := r.ledger
	removal, err := hostverify.VerifyRemoval(l.Chain(), p)
	body := removal.Body()
	if broker.KindOf(err) == broker.Unavailable {
		return ErrStartOver
	}
	if err == nil && !storage.IsRemovalOf(l.enrolment.Identity, body) {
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
