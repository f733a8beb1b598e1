package ledger

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// Brokers that were restored from a backup do not know which grants have ended since the backup. So an operator signs a
// restore message, which brokers send to each host before any grant. On receiving it, this host ends all its grants,
// permanently refuses all earlier requests, and rejects any broker that still uses the old audit log. The period from
// one restore to the next is called an epoch.

// takeRestore verifies a signed message that says the brokers were restored from a backup. If that restore is newer
// than the last one that this host knows, it calls beginEpoch, which ends all earlier grants.
func (r *Receiver) takeRestore(p statement.Proof) error {
	s := r.ledger.Snapshot()
	if p.Hash() == s.Epoch.Proof.Hash() && !s.Epoch.IsZero() {
		return nil
	}

	body, isOperator, err := checkRestore(s.Chain, p)
	switch {
	case broker.KindOf(err) == broker.Unavailable:
		return ErrStartOver
	case err == nil && body.Created > s.Now().Add(clock.MaxBehind):
		err = fmt.Errorf("it was signed at %s, but the time on this host is %s: check the clocks of this machine and "+
			"of the operator's",
			body.Created, s.Now())
	}
	if err != nil {
		return fmt.Errorf("the broker sent an invalid restore message: %w: %w", err, ErrOldEpoch)
	}

	mustBeShown := s.Epoch.MustBeShown(s.Chain)
	switch {
	case broker.RestoreFollows(body, s.Epoch.Restore), !mustBeShown && isOperator && body.Created > s.Epoch.Created:
		r.beforeRestore(body, s.Epoch.Epoch)
		return r.beginEpoch(storage.Epoch{Restore: body, Proof: p}, isOperator || hasSameCustodians(s.Chain, body.Policy.Revision))
	case mustBeShown:
		return fmt.Errorf("the broker is in epoch %d, signed at %s: %w", body.Epoch, body.Created, ErrOldEpoch)
	}
	return nil
}

// checkRestore verifies the signed message that says the brokers were restored from a backup. If the message verifies
// under the current policy, isOperator is true. If not, the signer may have stopped being an operator since, so
// checkRestore tries the older revision that the message names.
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

// hasSameCustodians reports whether the current policy has the same custodians as the given revision, and requires no
// more of their signatures. If so, the custodians who signed a restore back then would still be enough today.
func hasSameCustodians(chain policy.Chain, revision uint64) bool {
	then := chain.Until(revision).Current().Breakglass
	now := chain.Current().Breakglass
	return then != nil && now != nil && then.Needed >= now.Needed && maps.Equal(then.Custodians, now.Custodians)
}

// beginEpoch records that the brokers were restored from a backup, and then ends all grants that were requested before
// the restore.
//
// If the backup may lack events, the restored audit log could contradict the checkpoint that this host has saved. So
// that checkpoint is dropped, but only if isInOffice is true, meaning that the current policy still lists the operator
// or custodians who signed the restore.
func (r *Receiver) beginEpoch(e storage.Epoch, isInOffice bool) error {
	l := r.ledger
	if err := errors.Join(l.agentDir.PutJSON(e.Proof, storage.EpochFile), l.agentDir.PutNumber(storage.LogIndexFile, 0)); err != nil {
		return err
	}

	if isInOffice && e.MayLackEvents() {
		if l.agentDir.Has(storage.CheckpointFile) {
			l.agentDir.SetAside(fmt.Errorf("the audit log that was restored for epoch %d does not contain this checkpoint: %s", e.Epoch, e.DespiteText()),
				storage.CheckpointFile)
		}
		l.setCheckpoint(nil)
	}

	r.reachedIndex = 0
	r.savedIndex = 0
	r.auditLogProvedAt = 0
	r.restoreProved = false
	l.mu.Lock()
	l.epoch = e
	l.stops[epochDamaged] = nil
	l.host.Restored = max(l.host.Restored, e.Created)
	l.mu.Unlock()

	l.log.Warn("THE BROKERS WERE RESTORED FROM A BACKUP: all earlier grants are now invalid", "epoch", e.Epoch, "operator", e.Person,
		"signed", e.Created, "why", e.Why, "despite", e.DespiteText())
	l.revoke("it was requested before the brokers were restored from a backup", func(g Grant) bool { return g.Refused == nil && g.Asked <= e.Created })
	return ErrStartOver
}
