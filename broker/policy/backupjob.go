package policy

import "pim-ssh/broker/statement"

// BackupJob is the user name under which scheduled backups run, and also the name of the auditor role that they
// request. The job's key is used unattended, so brokers accept only two kinds of message from it: requesting access,
// and ending that access.
const BackupJob = "pim-ssh-backup"

// BackupCompleted is the reason with which the backup job returns its grant if every step succeeded. It is stored in the
// audit log, so it must not change.
const BackupCompleted = "backup-completed"

// backupJobVersion is the format version from which the name BackupJob has its special meaning.
const backupJobVersion = 7

// HasBackupJob reports whether the policy lists the backup job.
func (d *Document) HasBackupJob() bool {
	_, isListed := d.People[BackupJob]
	return isListed && d.V >= backupJobVersion
}

// IsBackupJob reports whether the user is the backup job.
func (d *Document) IsBackupJob(person statement.Person) bool {
	return person == BackupJob && d.HasBackupJob()
}
