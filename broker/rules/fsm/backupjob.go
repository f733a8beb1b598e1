package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// checkBackupJob refuses all messages from the backup job, except those that request or end access. The job has an
// auditor's rights, so it could otherwise acknowledge alerts, review access and announce drills.
//
// The check can safely run under every rules version, because no policy has a backup job before rules version 8.
func (t *transition) checkBackupJob(kind statement.Kind) error {
	if t.chain.Current().IsBackupJob(t.signer.Person) && kind != statement.KindRequest && kind != statement.KindEnd {
		return broker.Refuse(broker.Denied, "backup-job-read-only")
	}
	return nil
}
