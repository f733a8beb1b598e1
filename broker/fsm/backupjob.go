package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// checkBackupJob makes the backup job read-only. Other auditors can also acknowledge alerts, review access and announce
// drills. Only rules 8 and later adopt a policy that has the job.
func (t *transition) checkBackupJob(kind statement.Kind) error {
	if t.chain.Current().IsBackupJob(t.signer.Person) && kind != statement.KindRequest && kind != statement.KindEnd {
		return broker.Refuse(broker.Denied, "backup-job-read-only")
	}
	return nil
}
