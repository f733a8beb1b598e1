package ledger

import (
	"context"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/spool"
)

// EnrolOnce posts this host's enrolment if no broker has taken it yet. It contains the token, the machine's own
// identity and its ssh host keys, and is signed with the token's secret and the identity.
func (f *Follower) EnrolOnce(ctx context.Context, submit func(context.Context, statement.Proof) error) error {
	if _, err := f.Spool.Read(spool.EnrolledFile); err == nil {
		return nil
	}
	return f.fileEnrolment(ctx, submit)
}

func (f *Follower) fileEnrolment(ctx context.Context, submit func(context.Context, statement.Proof) error) error {
	keys, err := f.HostKeys(ctx)
	if err != nil {
		return err
	}
	proof, err := f.signEnrolment(keys)
	if err != nil {
		return err
	}
	if err := submit(ctx, proof); err != nil {
		return err
	}
	f.Log.Info("enrolled", "host", f.Host().Name)
	f.saveHostKeys(reportedKeys{keys, f.Ledger.Facts().Epoch.Epoch})
	f.Spool.Lock()
	defer f.Spool.Unlock()
	return f.Spool.PutTime(spool.EnrolledFile, f.Clock.Now())
}

func (f *Follower) signEnrolment(keys []statement.Key) (statement.Proof, error) {
	head, err := f.NewHead(statement.KindEnrolment, statement.Day)
	if err != nil {
		return statement.Proof{}, err
	}
	identity, err := spool.PublicKey(f.Identity)
	if err != nil {
		return statement.Proof{}, err
	}
	secret, err := ssh.NewSignerFromKey(f.Token.Secret)
	if err != nil {
		return statement.Proof{}, err
	}
	body := statement.Enrolment{Head: head, Token: f.Token.Token, MachineID: f.MachineID, Identity: identity,
		HostKeys: keys}
	signer, err := ssh.NewSignerFromKey(f.Identity)
	if err != nil {
		return statement.Proof{}, err
	}
	return statement.Sign(body, secret, signer)
}
