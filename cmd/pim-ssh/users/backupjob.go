package users

import (
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
)

// addBackupJob adds what the backup job needs besides its key.
func addBackupJob(e *policyfile.Editor, doc *policy.Document) {
	if _, exists := doc.Roles[policy.BackupJob]; !exists {
		e.Set("{admin: auditor, active: [], approvals: none, plain_key: true, default: 12h, longest: 12h}", "roles", policy.BackupJob)
	}
	if len(doc.ActiveEligibilityOf(policy.BackupJob, policy.BackupJob)) == 0 {
		e.Append(policy.BackupJob, "roles", policy.BackupJob, "active")
	}
	// Add the alert for overdue backups. This rule needs a newer version of the policy format, so it also raises the
	// policy's version, which brokers need in order to recognise the backup job.
	if _, exists := doc.Alerts[policy.BackupOverdue]; !exists {
		e.Set("{severity: warning}", "alerts", string(policy.BackupOverdue))
	}
}

// withoutBackupJob returns the names of all users or roles except the backup job.
func withoutBackupJob[Name ~string, Entry any](all map[Name]Entry) []Name {
	return slices.DeleteFunc(slices.Collect(maps.Keys(all)), func(name Name) bool { return name == policy.BackupJob })
}
