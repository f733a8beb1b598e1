package alert

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// withBackupJob replaces the user mallory with the backup job, which gets mallory's key and an auditor role.
func withBackupJob(doc *policy.Document) {
	doc.People[policy.BackupJob] = doc.People["mallory"]
	delete(doc.People, "mallory")
	role := policy.Role{Admin: statement.Auditor, Active: []policy.Eligibility{{Who: policy.BackupJob}},
		Default: hour, Longest: hour, Pending: hour}
	role.Approvals.None = true
	doc.Roles[policy.BackupJob] = role
}

func (r *testLog) runBackupJob(result string) {
	g := r.AddRequest(policy.BackupJob, policy.BackupJob, "", office, "scheduled backup")
	r.Open(g)
	r.Add(&event.GrantReturned{Grant: g.ID, Person: g.Person, Proof: brokertest.Unsigned(statement.End{Reason: result})})
}

func TestAWorkingBackupJobRaisesNoAlert(t *testing.T) {
	r := newTestLog(t, setting(policy.UnapprovedGrant, policy.Warning, 0))
	r.revise(withBackupJob)
	for range 20 {
		r.runBackupJob(policy.BackupCompleted)
		r.Now += day
	}
	r.runBackupJob("backup-failed")
	r.Now += day
	r.runBackupJob(policy.BackupCompleted)
	r.Now += day + 9*hour // its machine was off
	r.runBackupJob(policy.BackupCompleted)
	for _, rule := range policy.AlertRules() {
		for _, a := range r.alerts(rule) {
			if a.Person == policy.BackupJob || rule == policy.BackupOverdue {
				t.Errorf("raised %+v", a)
			}
		}
	}
}

func TestAStoppedBackupJobRaisesAlertsUntilItWorksAgain(t *testing.T) {
	for name, daily := range map[string]func(*testLog){
		"its machine is dead": func(*testLog) {},
		"each run fails":      func(r *testLog) { r.runBackupJob("backup-failed") },
		"each run is killed":  func(r *testLog) { r.Open(r.AddRequest(policy.BackupJob, policy.BackupJob, "", office, "x")) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newTestLog(t, nil)
			r.revise(withBackupJob)
			r.runBackupJob(policy.BackupCompleted)
			for range 5 {
				r.Now += day
				daily(r)
			}
			for range 5 {
				r.runBackupJob(policy.BackupCompleted)
				r.Now += day
			}
			if got := r.alerts(policy.BackupOverdue); len(got) != 2 {
				t.Errorf("want two alerts, got %+v", got)
			}
		})
	}
}
