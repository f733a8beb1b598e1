package invitation

import (
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
)

// addBackupJob adds two things to the policy for the daily backup job: a role that makes the job an auditor without
// approval, and an alert for overdue backups. The caller adds the job's key.
func addBackupJob(e *policyfile.Editor, doc *policy.Document) {
	if _, exists := doc.Roles[policy.BackupJob]; !exists {
		e.Set("{admin: auditor, active: [], approvals: none, plain_key: true, default: 12h, longest: 12h}", "roles", policy.BackupJob)
	}
	if len(doc.ActiveEligibilityOf(policy.BackupJob, policy.BackupJob)) == 0 {
		e.Append(policy.BackupJob, "roles", policy.BackupJob, "active")
	}
	// Add the alert for overdue backups. This has a necessary side effect: using that alert raises the policy's format
	// version, and brokers recognise the backup job only under the newer version.
	if _, exists := doc.Alerts[policy.BackupOverdue]; !exists {
		e.Set("{severity: warning}", "alerts", string(policy.BackupOverdue))
	}
}

// withoutBackupJob returns the names in a map of users or roles, leaving out the user or role that exists only for the
// daily backup (policy.BackupJob).
func withoutBackupJob[Name ~string, Entry any](all map[Name]Entry) []Name {
	return lists.Without(lists.SortedKeys(all), policy.BackupJob)
}
