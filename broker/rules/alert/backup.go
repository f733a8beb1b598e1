package alert

import (
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// observeBackup notes a completed run of the backup job.
func (d *Detector) observeBackup(e *event.GrantReturned, r *Request) {
	if d.doc.IsBackupJob(e.Person) && summary.Body[statement.End](e.Proof).Reason == policy.BackupCompleted {
		d.useOf(r).LastBackup = d.Now
		d.resolve(policy.BackupOverdue)
	}
}

// findOverdueBackup raises an alert if the backup job has not completed a run for too long. It needs no message from
// the job, so it also works when the job's machine is down.
func (d *Detector) findOverdueBackup() {
	role := d.Roles[policy.BackupJob]
	if role == nil || !d.doc.HasBackupJob() {
		return
	}

	job := lists.GetOrAdd(role.People, policy.BackupJob)
	limit := d.duration(policy.BackupOverdue)
	if d.Now.Sub(max(job.Eligible, job.LastBackup, job.Overdue)) < limit {
		return
	}

	job.Overdue = d.Now
	raised := d.raise(policy.BackupOverdue, Alert{Next: "on the backup machine: journalctl -u pim-ssh-backup"},
		"the backup job has not completed a run in the last %s", limit.Text())
	d.replaceReminder(raised)
}
