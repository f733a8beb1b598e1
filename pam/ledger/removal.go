package ledger

import (
	"errors"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/spool"
)

// When an operator removes this host from the deployment, the brokers send it the signed removal and nothing more.
// The host ends everything that runs under grants and never starts anything again. It continues to refuse, because a
// removed host must not become an open one. Root can restore /etc, or enrol the machine again.

// ErrInvalidRemoval means that a broker showed a removal that is not valid.
var ErrInvalidRemoval = errors.New("a removal that is not taken")

// TakeRemoval checks a removal that a broker shows. It must name this machine, and its signer must have been an
// operator in the policy that it names.
func (f *Follower) TakeRemoval(p statement.Proof) error {
	s := f.Ledger.Facts()
	body, err := broker.CheckRemoval(s.Chain, p)
	if broker.KindOf(err) == broker.Unavailable {
		return ErrStartOver
	}
	if err == nil && !spool.IsRemovalOf(f.Identity, body) {
		err = fmt.Errorf("it is of another machine, %s", body.Name)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidRemoval, err)
	}
	return f.leaveDeployment(spool.RemovedError{Removal: body}, p)
}

// leaveDeployment ends everything. From this moment nothing starts, and that is on disk before anything else happens.
// If the disk refuses it, brokers are asked to show the removal again.
func (f *Follower) leaveDeployment(why spool.RemovedError, p statement.Proof) error {
	f.Ledger.Lock()
	f.Ledger.Removed = why
	f.Ledger.Unlock()
	f.Spool.Lock()
	err := f.Spool.PutEnd(p, spool.RemovalFile)
	f.Spool.Unlock()
	if f.RemovalStored = err == nil; err != nil {
		f.HandleDiskError(err)
	}
	f.Log.Warn("THIS HOST WAS REMOVED FROM THE DEPLOYMENT: what runs under grants ends, and nothing starts any more",
		"operator", why.Person, "signed", why.Created,
		"why", why.Why, "try", spool.RemovedHint)
	f.RevokeAll(func(*Entry) bool { return true })
	return errors.Join(why, err)
}
