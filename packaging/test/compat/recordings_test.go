//go:build root && slow

package compat

import (
	"os/exec"
	"strings"
	"testing"
)

// recordedRoles is the text that is appended to policy.yaml to add three roles whose sessions are recorded.
const recordedRoles = `  shell: {hosts: any, accounts: [deploy], record: true, eligible: [alice], approvals: {count: 1, from: [bob]}, longest: 1h}
  plain: {hosts: any, accounts: [backup], record: true, eligible: [alice], approvals: {count: 1, from: [bob]}, longest: 1h}
  admin: {hosts: any, sudo: [{as: root, commands: [ALL]}], record: required, eligible: [alice],
    approvals: {count: 1, from: [bob]}, longest: 2h}
recordings: {recipients: [@recipient@], keep: 90d}
`

// Release 0.3.0 is the first that records sessions. It stores a sudo run under the grant of its login, if that ends first.
func TestRecordingsFromEarlierReleasesStillPlayAndVerify(t *testing.T) {
	forEach(t, releases[2:], playRecordings)
}

func playRecordings(t *testing.T, r release) {
	old := r.build(t)
	today := currentBuild(t)
	l := newRecordedDeployment(t, r, old)
	oldEvidence := l.writeReleasedEvidence(old, "released-evidence")
	l.upgradeBrokers(today)
	l.users["frank"].mustAnswer(today, "audit", "evidence", "verify", oldEvidence.folder, "--deployment", oldEvidence.deployment)
	l.wantRecordings(today, oldEvidence.deployment, "upgraded")
	l.raiseRules(today)
	l.wantRecordings(today, oldEvidence.deployment, "raised")
}

// newRecordedDeployment makes a deployment in which alice has logged in under one grant, and run sudo under another.
// Under a third grant she has only logged in.
func newRecordedDeployment(t *testing.T, r release, b build) *usedDeployment {
	t.Helper()
	l := &usedDeployment{deployment: newDeployment(t, b), release: r, stems: map[string]string{}}
	dave := l.users["dave"]
	host := l.buildHost()
	for _, name := range brokerNames {
		l.awaitAnswer(b, name)
	}
	l.ageKey()
	recipient := read(t, l.age+".pub")
	write(t, dave.file("policy.yaml"), read(t, dave.file("policy.yaml"))+strings.Replace(recordedRoles, "@recipient@", recipient, 1))
	dave.mustRun(b, 0, "policy", "sign", "policy.yaml", "--out", "chain2")
	dave.mustRun(b, 0, "policy", "propose", "chain2")
	dave.mustRun(b, 0, "host", "token", "db1", "--label", "tier=db", "--address", "db1", "--out", "db1.token")
	host()
	for role, duration := range map[string]string{"shell": "1h", "admin": "2h", "plain": "1h"} {
		l.request(b, role, "alice", role+"@db1", "--for", duration)
		l.approve(b, role, "bob")
	}
	host(recipient, "g-"+l.stems["shell"], "g-"+l.stems["admin"], "g-"+l.stems["plain"])
	for _, stem := range l.stems {
		l.users["alice"].mustRun(b, 0, "cancel", "g-"+stem, "--no-wait")
	}
	l.wantSameAuditLog(b, nil)
	return l
}

// buildHost builds testdata/recordinghost against the release, and returns a function that runs it with dave's db1.token.
func (l *usedDeployment) buildHost() func(words ...string) {
	t := l.t
	t.Helper()
	program := read(t, "testdata/recordinghost/main.go")
	if l.release.rules >= 7 { // 0.4.0 moved this package, which is not part of the client's API
		program = strings.Replace(program, `"pim-ssh/broker/pooltoken"`, `pooltoken "pim-ssh/pam/pool/tokenfile"`, 1)
	}
	host := l.release.buildProgram(t, program)
	return func(words ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), host, append([]string{l.users["dave"].file("db1.token")}, words...)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("the host: %v\n%s", err, out)
		}
	}
}

// wantRecordings checks that each grant's recording can be played, is found by a search, and is included in the grant's
// evidence. Every verdict must be "verified".
func (l *usedDeployment) wantRecordings(b build, deployment, stage string) {
	l.t.Helper()
	frank := l.users["frank"]
	l.wantSameAuditLog(b, nil)
	frank.mustRun(b, 0, "audit", "grants", "--since", "1d", "--require-complete")
	for role, want := range map[string]struct{ session, text string }{"shell": {"s-1", "up 3 days"}, "admin": {"s-2", "cat /etc/shadow"},
		"plain": {"s-3", "backup done"}} {
		grant := "g-" + l.stems[role]
		folder := stage + "-" + role
		for _, selection := range [][]string{{grant, "--text"}, {"--search", want.text, "--since", "1d", "--role", role}} {
			played := frank.mustRun(b, 0, append([]string{"audit", "play", "--identity", l.age, "--require-complete"}, selection...)...)
			if !strings.Contains(played, want.text) {
				l.t.Errorf("%s: play %v lacks %q:\n%s", stage, selection, want.text, played)
			}
		}
		frank.mustRun(b, 0, "audit", "evidence", grant, "--out", folder)
		text := frank.mustRun(b, 0, "audit", "evidence", "verify", folder, "--deployment", deployment, "--require-complete")
		if !strings.Contains(text, "encrypted recording of "+want.session) {
			l.t.Errorf("%s: the evidence of %s lacks its recording:\n%s", stage, role, text)
		}
		if l.release == previous {
			l.wantPreviousVerifies(evidence{folder: folder, deployment: deployment})
		}
	}
}
