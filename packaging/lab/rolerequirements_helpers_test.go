//go:build lab && slow

package lab

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/lab/labtest"
)

// demandingRoles is policy YAML with roles that need a security key and two groups' approval, allow emergencies, or need
// a TOTP code.
const demandingRoles = `
roles:
  vault:
    hosts: any
    accounts: [postgres]
    sudo: [{as: postgres, commands: [ALL]}]
    eligible: [engineers]
    approvals: [{count: 1, from: [sre]}, {count: 1, from: [security]}]
    second_factor: {ask: security-key, approve: none}
    longest: 1h
  glass:
    hosts: any
    accounts: [postgres]
    sudo: [{as: postgres, commands: [ALL]}]
    eligible: [engineers]
    approvals: {count: 1, from: [approvers]}
    emergency: true
    longest: 1h
  coded:
    hosts: any
    accounts: [postgres]
    sudo: [{as: postgres, commands: [ALL]}]
    eligible: [engineers]
    approvals: {count: 1, from: [approvers]}
    second_factor: {ask: totp, approve: none}
    longest: 1h
`

// roleDemands is a lab whose policy has demandingRoles, together with alice's security key.
type roleDemands struct {
	fullLab
	securityKey signtest.SecurityKey
}

// roleDemands tests how users meet the requirements that a role can have.
// TestHostRejectsAccessForgedWithStolenBrokerKeys checks that hosts refuse requests that do not meet them.
func (s fullLab) roleDemands(t *testing.T) {
	a := roleDemands{s, signtest.SecurityEd25519("alice")}
	plain := strings.TrimSpace(string(s.Get(t, "desk", "/home/alice/.ssh/id_ed25519.pub")))
	s.revise(t,
		fmt.Sprintf("alice: {keys: [%q]}", plain),
		fmt.Sprintf("alice: {keys: [%q, %q]}", plain, signtest.Public(a.securityKey)),
		"approvers: [bob, carol, gwen]}", "approvers: [bob, carol, gwen], sre: [bob, carol], security: [carol, gwen]}",
		"    eligible: [engineers]\n    approvals: {count: 1, from: [approvers]}\n",
		"    eligible: [engineers] # of db-admin\n    approvals: {count: 1, from: [approvers]}\n",
		"\nroles:\n", demandingRoles)
	t.Run("a security key, and two groups' yes, each by a person of its own", a.twoGroups)
	t.Run("a start later on: nothing before it, everything from it on, and no start for who may no longer have it",
		a.scheduledStart)
	t.Run("an emergency opens at once, raises every alarm, and it stays in the inbox until somebody else has "+
		"reviewed it", a.emergencyGrant)
	t.Run("a code of an authenticator app serves once, whichever brokers are asked at once", a.codeServesOnce)
}

func (a roleDemands) twoGroups(t *testing.T) {
	a.pim(t, "alice", "request", "vault@db1", "--for", "10m", "--why", "plain", "--no-wait").Refused(t)
	waiting := a.BeginLab(t, "as", "alice", "--", "env", a.serveKeys(t, "alice", a.securityKey), "pim-ssh", "request",
		"vault@db1", "--for", "10m", "--why", "two groups",
		"--key", fingerprint(a.securityKey))
	waiting.Expect(t, "waiting for 1 of [carol, gwen] and 1 of [bob, carol]", time.Minute)
	id := regexp.MustCompile(`(?m)^r-[a-z2-7]+`).FindString(waiting.Output())
	a.approve(t, id, "carol") // she is in both groups, but counts for only one
	a.wantNoAccess(t, "alice", "db1", "postgres")
	a.pim(t, "carol", "approve", "--yes", id).Want(t, 7)
	a.approve(t, id, "gwen")
	waiting.Wait(t, time.Minute).Want(t, 0)
	a.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres id")
	a.pim(t, "alice", "cancel", grantOf(id), "--no-wait").Want(t, 0)
}

func (a roleDemands) scheduledStart(t *testing.T) {
	var at statement.Time
	begins := func(user string) string {
		got := a.pim(t, user, "request", "db-admin@db1", "--for", "5m", "--at", at.String(), "--why", "tonight",
			"--no-wait", "--quiet").Want(t, 0)
		id := strings.TrimSpace(got.Out)
		a.approve(t, id, "bob")
		return grantOf(id)
	}
	early := func() bool { return brokertest.Now() < at }
	alices := ""
	erins := ""
	retryLonger(t, 10*time.Second, func(lead time.Duration) bool {
		at = brokertest.Now().Add(statement.Seconds(lead / time.Second))
		alices = begins("alice")
		erins = begins("erin")
		if phase := a.showJSON(t, "alice", alices)["phase"]; early() && phase != "waiting" {
			t.Errorf("before its start it is %v", phase)
		}
		if got := a.ExecAs(t, "db1", "alice", "sudo", "-n", "-u", "postgres", "id"); got.Code == 0 && early() {
			t.Errorf("sudo before the start: %s", got.Out)
		}
		a.revise(t, "eligible: [engineers] # of db-admin", "eligible: [alice] # of db-admin") // this makes erin ineligible
		if early() {
			return true
		}
		a.pim(t, "alice", "cancel", alices).Ended(t)
		a.revise(t, "eligible: [alice] # of db-admin", "eligible: [engineers] # of db-admin")
		return false
	})
	until(at, 0)
	a.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres id")
	a.ExecAs(t, "db1", "erin", "sudo", "-n", "-u", "postgres", "id").Refused(t)
	if phase := a.showJSON(t, "erin", erins)["phase"]; phase != "revoked" {
		t.Errorf("erin's, for which she is no longer eligible, is %v", phase)
	}
	a.pim(t, "alice", "cancel", alices).Ended(t)
	a.revise(t, "eligible: [alice] # of db-admin", "eligible: [engineers] # of db-admin")
}

// retryLonger calls done with length, and doubles the length, up to three times, until done returns true. It is for
// steps with a time limit that a busy machine may miss.
func retryLonger(t *testing.T, length time.Duration, done func(length time.Duration) bool) {
	t.Helper()
	for longest := 8 * length; !done(length); length *= 2 {
		if length == longest {
			t.Fatalf("not done within %v", length)
		}
	}
}

func (a roleDemands) emergencyGrant(t *testing.T) {
	if got := a.pim(t, "alice", "request", "glass@db1", "--why", "INC-1 everything is down",
		"--no-wait"); got.Code == 0 {
		t.Errorf("a plain key opens it:\n%s", got.Out)
	}
	keys := a.serveKeys(t, "alice", a.securityKey)
	got := a.As(t, "alice", "env", keys, "pim-ssh", "request", "glass@db1", "--for", "10m", "--why",
		"INC-1 everything is down", "--no-wait", "--quiet", "--key", fingerprint(a.securityKey)).Want(t, 0)
	id := grantOf(strings.TrimSpace(got.Out))
	a.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres id")
	alerts := a.Exec(t, "db1", "journalctl", "-q", "-o", "cat", "-p", "alert", "-u", "pim-hostd", "--grep="+id).Out
	if strings.Count(alerts, "WITHOUT APPROVAL") != 1 || !strings.Contains(alerts, "person=alice") {
		t.Errorf("at priority alert the host's journal says:\n%s", alerts)
	}
	inbox := func(user string) bool { return strings.Contains(a.pim(t, user, "inbox").Want(t, 0).Out, id[:9]) }
	if !inbox("bob") || !inbox("frank") || inbox("alice") {
		t.Errorf("its review is in the inbox of bob %v, of frank, who audits, %v, of alice %v", inbox("bob"),
			inbox("frank"), inbox("alice"))
	}
	a.pim(t, "alice", "access", "review", id, "--why", "all is well").Want(t, 3)
	a.pim(t, "alice", "cancel", id).Ended(t)
	if !inbox("bob") {
		t.Error("returned, it is out of the inbox, and nobody has looked at it")
	}
	a.pim(t, "bob", "access", "review", id, "--why", "read the session's log").Want(t, 0)
	if inbox("bob") || inbox("frank") {
		t.Error("reviewed, it is in the inbox still")
	}
}

func (a roleDemands) codeServesOnce(t *testing.T) {
	secret, first, recovery := a.enrolCodes(t, "alice")
	ask := func(broker, scope, code string) []string {
		return []string{"as", "alice", "--", "env", "PIM_SSH_BROKER=" + broker + ":7443", "pim-ssh", "request",
			"coded@" + scope, "--for", "5m", "--why", t.Name(), "--no-wait", "--quiet", "--totp", code}
	}
	a.pim(t, "alice", "request", "coded@db1", "--for", "5m", "--why", "no code", "--no-wait").Refused(t)
	a.runLab(t, ask("b1", "db1", first)...).Want(t, 3) // this code was already used to enrol
	one := totpCode(t, secret, 1)
	scopes := []string{"db1", "web1", "db1,web1"}
	var asking []*labtest.Session
	for i, broker := range brokers {
		asking = append(asking, a.BeginLab(t, ask(broker, scopes[i], one)...))
	}
	accepted := ""
	for i, s := range asking {
		if got := s.Wait(t, time.Minute); got.Code == 0 {
			accepted += " " + brokers[i]
			a.pim(t, "alice", "cancel", strings.TrimSpace(got.Out)).Want(t, 0)
		} else if got.Code != 3 || !strings.Contains(got.Out, "has already been used") {
			t.Errorf("%s: exit code %d\n%s", brokers[i], got.Code, got.Out)
		}
	}
	if strings.Count(accepted, " ") != 1 {
		t.Errorf("one code, shown to three brokers at once, was accepted by [%s ]", accepted)
	}
	id := strings.TrimSpace(a.runLab(t, ask("b3", "db1", recovery[0])...).Want(t, 0).Out)
	a.approve(t, id, "bob")
	a.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres id")
	a.pim(t, "alice", "cancel", grantOf(id)).Ended(t)
}

func fingerprint(key ssh.Signer) string { return ssh.FingerprintSHA256(key.PublicKey()) }
