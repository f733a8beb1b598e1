package ledger

import (
	"errors"
	"fmt"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/spool"
)

// After the brokers were restored from a backup, they do not know which grants ended since the backup. So a restore
// that an operator signed begins a new epoch, and every stream shows it first. This host then ends all its grants,
// treats all earlier requests as void for ever, and follows no broker that still uses the record from before.

// Reasons to leave a stream.
var (
	ErrOldEpoch  = errors.New("the broker goes by a record from before a restore; on it: pim-brokerd quarantine, then pim-brokerd restore FILE")
	ErrStartOver = errors.New("the brokers were restored, or this host is behind: listening from the beginning")
)

// TakeRestore checks a restore that a broker shows, and begins its epoch if it is newer than the present one.
func (f *Follower) TakeRestore(p statement.Proof) error {
	s := f.Snapshot()
	if p.Hash() == s.Epoch.Proof.Hash() && !s.Epoch.IsZero() {
		return nil
	}
	body, isOperator, err := checkRestore(s.Chain, p)
	switch {
	case broker.KindOf(err) == broker.Unavailable:
		return ErrStartOver
	case err == nil && body.Created > s.Now().Add(clock.MaxBehind):
		err = fmt.Errorf("it was signed at %s, and it is %s here: check this machine's clock, and the operator's",
			body.Created, s.Now())
	}
	if err != nil {
		return fmt.Errorf("a restore that is not taken: %w: %w", err, ErrOldEpoch)
	}
	mustBeShown := s.Epoch.MustBeShown(s.Chain)
	switch {
	case broker.RestoreFollows(body, s.Epoch.Restore), !mustBeShown && isOperator && body.Created > s.Epoch.Created:
		return f.beginEpoch(spool.Epoch{Restore: body, Proof: p}, isOperator)
	case mustBeShown:
		return fmt.Errorf("it shows epoch %d, signed at %s: %w", body.Epoch, body.Created, ErrOldEpoch)
	}
	return nil
}

// warnOfOldEpoch puts into this host's state that it left a broker because of its epoch.
func (f *Follower) warnOfOldEpoch(why error) {
	epoch := f.Ledger.Facts().Epoch.Epoch
	f.warnOfRecord(fmt.Sprintf("this host is in epoch %d, and left a broker: %v", epoch, why),
		fmt.Sprintf("restore that broker from the same file as the others; if all were restored from an older backup, sign it again: pim-ssh cluster restore BACKUP --epoch %d", epoch+1))
}

// checkRestore verifies a restore by the policy that it names, and reports whether its signer is still an operator.
func checkRestore(chain policy.Chain, p statement.Proof) (body statement.Restore, isOperator bool, err error) {
	if body, err = broker.CheckNewRestore(chain, p); err == nil {
		return body, true, nil
	}
	if broker.KindOf(err) == broker.Unavailable {
		return body, false, err
	}
	var named struct {
		Policy statement.PolicyRef `json:"policy"`
	}
	if json.Unmarshal(p.Payload, &named) != nil {
		return body, false, err
	}
	body, err = broker.CheckNewRestore(chain.Until(named.Policy.Revision), p)
	return body, false, err
}

// beginEpoch ends everything. What it takes away is on disk before anything else happens. It drops the stored
// checkpoint only if the restore says that its backup lacks events (Despite), and its signer is still an operator.
func (f *Follower) beginEpoch(e spool.Epoch, isOperator bool) error {
	dropsCheckpoint := isOperator && e.Despite != ""
	if err := f.reportLostEntries(e.Restore, f.Ledger.Facts().Epoch); err != nil {
		f.Log.Error("not every entry that the restore lost is reported again", "error", err)
	}
	f.Spool.Lock()
	err := errors.Join(f.Spool.PutEnd(e.Proof, spool.EpochFile), f.Spool.PutNumber(spool.LogIndexFile, 0))
	if err == nil && dropsCheckpoint && f.Spool.Has(spool.CheckpointFile) {
		f.Spool.SetAside(fmt.Errorf("the restore that begins epoch %d goes on without it: %s", e.Epoch, e.Despite),
			spool.CheckpointFile)
	}
	f.Spool.Unlock()
	if err != nil {
		f.HandleDiskError(err)
		return err
	}
	if dropsCheckpoint {
		f.seenCheckpoint.Store(nil)
	}
	f.ReachedIndex, f.provedAt, f.restoreProved = 0, 0, false
	f.Ledger.Lock()
	f.Ledger.Epoch, f.Ledger.Unread = e, nil
	f.Ledger.Host.Restored = max(f.Ledger.Host.Restored, e.Created)
	f.Ledger.Unlock()
	f.Log.Warn("THE BROKERS WERE RESTORED: every grant from before is void", "epoch", e.Epoch, "operator", e.Person,
		"signed", e.Created, "why", e.Why, "despite", e.Despite)
	f.RevokeAll(func(one *Entry) bool { return one.Refused == nil && one.Grant.Asked <= e.Created })
	return ErrStartOver
}
