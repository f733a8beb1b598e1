//go:build root && slow

package compat

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"pim-ssh/broker/api/issuer/issuertest"
)

// This file creates the data that 0.3.0 introduced (rules 6, policy version 5), and uses it again after the upgrade.

// addFieldsOfVersion5 starts an identity provider, and adds the fields of policy version 5 to the text of a policy.
// The result has a second steward, so that the next revision must wait for her signature.
func (l *usedDeployment) addFieldsOfVersion5(text string) string {
	l.t.Helper()
	issuer := issuertest.New(l.t).Issuer()
	pool := newUser(l.t, filepath.Join(l.dir, "pool"))
	fields := strings.NewReplacer("@url@", issuer.URL, "@keys@", issuer.KeysURL, "@ca@", strconv.Quote(issuer.CA),
		"@pool@", strings.TrimSpace(read(l.t, pool.file("key.pub"))), "@recipient@", read(l.t, l.age+".pub"),
		"@archive@", filepath.Join(l.dir, "archive")).Replace(read(l.t, "testdata/policy-version-5.yaml"))
	return strings.NewReplacer("\nconsole:", "\n"+fields+"console:",
		"{threshold: 1, people: [dave]}", "{threshold: 2, people: [carol, dave]}").Replace(text)
}

// useRules6 creates a grant by label, a blocked SSO user, a policy proposal and the first part of an incremental backup.
func (l *usedDeployment) useRules6(b build) {
	l.t.Helper()
	dave := l.users["dave"]
	l.request(b, "by label", "erin", "fleet@tier=db", "--for", "2h")
	l.approve(b, "by label", "bob")
	l.awaitOpen("db1", "by label")
	dave.mustRun(b, 0, "block", "--subject", "id-yann", "yann@corp", "--why", "he has left")
	write(l.t, dave.file("proposed.yaml"), strings.Replace(read(l.t, dave.file("policy.yaml")), "longest: 5h", "longest: 6h", 1))
	l.proposal, _, _ = strings.Cut(dave.mustRun(b, 0, "policy", "propose", "proposed.yaml", "--yes"), "\n")
	waitFor(l.t, "the proposal is in the audit log", func() bool {
		text, _, _ := l.users["frank"].run(b, "audit", "list", "-o", "json")
		return strings.Contains(text, "RevisionProposed")
	})
	must(l.t, os.Mkdir(dave.file("series"), 0o700))
	l.backUp(b, "series")
}

// continueRules6 checks that the grant by label covers a host that enrolled after the upgrade, and that its hosts confirm
// its end. It also adds to the incremental backup, and has the second steward sign the proposal.
func (l *usedDeployment) continueRules6(b build) {
	l.t.Helper()
	dave := l.users["dave"]
	l.awaitOpen("late", "by label")
	l.users["erin"].mustRun(b, 0, "cancel", "g-"+l.stems["by label"], "--wait", "50s")
	l.backUp(b, "series")
	l.signRestore(b, "series") // this reads the parts that both versions wrote
	dave.mustRun(b, 0, "unblock", "yann@corp", "--why", "he is back")
	l.users["carol"].mustRun(b, 0, "policy", "approve", l.proposal, "--yes")
	if text := dave.mustRun(b, 0, "policy", "show"); !strings.Contains(text, "longest: 6h") {
		l.t.Errorf("the proposal did not take effect:\n%s", text)
	}
}
