package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// checkBackupJob makes the backup job read-only. Other auditors can also acknowledge alerts, review access and announce
// drills. A policy that has the job needs rules version 8 or later.
func (t *transition) checkBackupJob(kind statement.Kind) error {
	if t.chain.Current().IsBackupJob(t.signer.Person) && kind != statement.KindRequest && kind != statement.KindEnd {
		return broker.Refuse(broker.Denied, "backup-job-read-only")
	}
	return nil
}
