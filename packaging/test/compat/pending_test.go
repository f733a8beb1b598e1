//go:build root && slow && platforms

package compat

import (
	"strings"
	"testing"
)

// Rules 8 leave two kinds of request pending that rules 9 end: one whose window has passed, and the extension of a grant
// that a revision ended.
func TestUpgradeEndsPendingRequestsThatCanNoLongerBeGranted(t *testing.T) {
	t.Parallel()
	r := releases[4] // 0.5.0
	old := r.build(t)
	today := currentBuild(t)
	l := &usedDeployment{deployment: newDeployment(t, old), release: r, stems: map[string]string{}}
	alice := l.users["alice"]
	carol := l.users["carol"]
	dave := l.users["dave"]
	for _, name := range brokerNames {
		l.awaitAnswer(old, name)
	}
	l.enrol(old, "db1", "db")
	l.request(old, "missed", "alice", "db-admin@db1", "--at", "+1s", "--for", "1s")

	enders := map[string]*user{"revoke": dave, "cancel": alice}
	for command := range enders {
		l.request(old, command, "alice", "db-admin@db1", "--for", "1h")
		l.approve(old, command, "bob")
		l.addID(command+" extension", alice.mustRun(old, 0, "extend", "g-"+l.stems[command], "--why", "more, INC-42", "--no-wait"))
	}
	dave.mustRun(old, 0, "policy", "edit", "roles.db-admin.approvals.from=[carol]", "--yes", "--allow-unreadable")
	l.upgradeBrokers(today)
	for command, user := range enders {
		extension := "r-" + l.stems[command+" extension"]
		user.mustRun(today, 0, command, extension, "--no-wait")
		carol.mustRun(today, 7, "approve", extension, "--yes", "--why", "seen")
	}

	awaitShown := func(text string) {
		waitFor(t, "show prints "+text, func() bool {
			return strings.Contains(carol.mustRun(today, 0, "show", "r-"+l.stems["missed"]), text)
		})
	}
	awaitShown("when granted, not ")
	l.raiseRules(today)
	awaitShown("window would have ended")
	l.verifyAuditLogs(today)
}
