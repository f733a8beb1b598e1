//go:build root && slow

package compat

import (
	"path/filepath"
	"strings"
)

// fieldsOfVersion4 creates keys for three custodians, and returns the policy.yaml settings that 0.2.0 introduced.
func (l *usedDeployment) fieldsOfVersion4() string {
	l.t.Helper()
	text := read(l.t, "testdata/policy-version-4.yaml")
	for _, name := range []string{"c1", "c2", "c3"} {
		custodian := newUser(l.t, filepath.Join(l.dir, name))
		text = strings.Replace(text, "@"+name+"@", strings.TrimSpace(read(l.t, custodian.file("key.pub"))), 1)
		l.custodians = append(l.custodians, "--custodian", custodian.file("key"))
	}
	return text
}

// useOversight creates the data that rules 5 introduced: a blocked user, an unblocked one, an acknowledged alert and an
// eligibility review.
func (l *usedDeployment) useOversight(b build) {
	l.t.Helper()
	dave := l.users["dave"]
	frank := l.users["frank"]
	dave.mustRun(b, 0, "block", "mallory", "--why", "her laptop was stolen")
	dave.mustRun(b, 0, "block", "heidi", "--why", "her laptop is missing")
	dave.mustRun(b, 0, "unblock", "heidi", "--why", "it was in the car")
	rule := "unapproved_grant"
	if l.release.rules >= 7 { // from rules 7 on, unapproved_grant is off by default
		rule = "key_block"
	}
	waitFor(l.t, "the alert "+rule, func() bool {
		text, _, _ := frank.run(b, "alerts")
		return strings.Contains(text, rule)
	})
	frank.mustRun(b, 0, "alerts", "ack", rule, "--why", "expected")
	frank.mustRun(b, 0, "access", "eligibility", "accept", "watched", "--why", "the last quarter")
	waitFor(l.t, "the review is in the audit log", func() bool {
		text, _, _ := frank.run(b, "audit", "list", "-o", "json")
		return strings.Contains(text, "EligibilityReviewed")
	})
}
