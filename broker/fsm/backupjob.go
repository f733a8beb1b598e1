package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// checkBackupJob lets the backup job do nothing but request and end access. The job is an auditor, and could otherwise
// also acknowledge alerts, review access and announce drills. No check of the rules version is needed, because a policy
// can have the job only from rules version 8.
func (t *transition) checkBackupJob(kind statement.Kind) error {
	if t.chain.Current().IsBackupJob(t.signer.Person) && kind != statement.KindRequest && kind != statement.KindEnd {
		return broker.Refuse(broker.Denied, "backup-job-read-only")
	}
	return nil
}
