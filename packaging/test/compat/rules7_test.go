//go:build root && slow

package compat

import (
	"fmt"
	"path/filepath"
	"strings"
)

// This file creates the data that 0.4.0 introduced (rules 7, policy version 6), and uses it again after the upgrade.

// addFieldsOfVersion6 adds a blocker, a user with a dot in her name and the fields of policy version 6 to a policy's text.
func (l *usedDeployment) addFieldsOfVersion6(text string) string {
	l.t.Helper()
	users := "\npeople:\n"
	for _, name := range []string{"mallory.smith", "hr-hook"} {
		l.users[name] = newUser(l.t, filepath.Join(l.dir, name))
		users += fmt.Sprintf("  %s: {keys: [%q]}\n", name, strings.TrimSpace(read(l.t, l.users[name].file("key.pub"))))
	}
	fields := read(l.t, "testdata/policy-version-6.yaml")
	return strings.NewReplacer("\npeople:\n", users, "\nissuers:", "\n"+fields+"issuers:").Replace(text)
}

// useRules7 creates a grant of an admin role.
func (l *usedDeployment) useRules7(b build) {
	l.t.Helper()
	user := l.users["mallory.smith"]
	user.mustRun(b, 0, "login", "--no-sso", l.users["dave"].file("chain2"), "--key", user.file("key"))
	l.request(b, "admin", "mallory.smith", "read-log", "--for", "2h")
	l.approve(b, "admin", "bob")
}

// continueRules7 checks that the admin role works until it is cancelled.
func (l *usedDeployment) continueRules7(b build) {
	l.t.Helper()
	user := l.users["mallory.smith"]
	user.mustRun(b, 0, "alerts", "--all")
	user.mustRun(b, 0, "cancel", "g-"+l.stems["admin"])
	user.mustRun(b, 3, "alerts", "--all")
}
