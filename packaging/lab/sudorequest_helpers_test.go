//go:build lab

package lab

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

var shownCode = regexp.MustCompile(`pim-ssh confirm ([0-9a-z]{4}-[0-9a-z]{4})`)

// codeShown waits until a terminal shows a confirmation code other than before, and returns it.
func codeShown(t *testing.T, s *labtest.Session, before string) (code string) {
	t.Helper()
	wait.Within(t, "a code", time.Minute, func() bool {
		if all := shownCode.FindAllStringSubmatch(s.Output(), -1); len(all) > 0 {
			code = all[len(all)-1][1]
		}
		return code != before
	})
	return code
}

// requestSudoOnHost tests `pim-ssh sudo`. alice, who has no grant and no key on db1, types a command there that needs
// root. She confirms the code on desk, bob approves, and the command runs on db1.
func (s fullLab) requestSudoOnHost(t *testing.T) {
	shell := s.Begin(t, "alice", "ssh", "-a", "-tt", "alice@db1", "exec bash --norc")
	shell.Type(t, "sudo systemctl restart postgresql; echo plain=$?")
	shell.Expect(t, "sudo: no grant; to ask for one: pim-ssh sudo COMMAND\r\nplain=1", time.Minute)
	if got := s.ExecAs(t, "db1", "alice", "sudo", "-n", "id"); got.Code != 1 ||
		got.Err != "sudo: a password is required\n" {
		t.Errorf("sudo -n: exit code %d\n%s", got.Code, got.Err)
	}

	started := func() string {
		return s.Exec(t, "db1", "systemctl", "show", "-P", "MainPID", "postgresql").Want(t, 0).Out
	}
	before := started()
	shell.Type(t, "pim-ssh sudo --why 'INC-42 replica lag' systemctl restart postgresql; echo whole=$?")
	shell.Expect(t, "the role db-admin allows this; to request the whole role,", time.Minute)
	shell.Expect(t, "run this on your workstation within 10m: pim-ssh confirm ", time.Minute)
	code := codeShown(t, shell, "")
	s.phishedCodes(t, code)

	begun := time.Now()
	desk := s.Begin(t, "alice", "pim-ssh", "confirm", strings.ToUpper(code), "--yes")
	desk.Expect(t, "waiting for 1 of [bob, carol, gwen]", time.Minute)
	for _, words := range []string{"typed on db1", "sudo -u root /usr/bin/systemctl restart postgresql",
		"confirm only if you have just typed this command yourself"} {
		desk.Expect(t, words, time.Minute)
	}
	id := regexp.MustCompile(`(?m)^r-[a-z2-7]+`).FindString(desk.Output())
	if got := s.pim(t, "bob", "show", id).Want(t, 0).Out; !strings.Contains(got,
		"INC-42 replica lag [sudo -u root /usr/bin/systemctl restart postgresql]") {
		t.Errorf("bob reads\n%s", got)
	}
	if started() != before {
		t.Error("it ran before anybody approved")
	}
	s.approve(t, id, "bob")
	approved := time.Now()
	desk.Wait(t, time.Minute).Want(t, 0)
	shell.Expect(t, "whole=0", time.Minute)
	t.Logf("from the code to the request's end %v, from the approval to the command's end %v",
		time.Since(begun).Round(time.Millisecond), time.Since(approved).Round(time.Millisecond))
	if started() == before {
		t.Error("the command did not run")
	}

	// She has a grant now, so this runs at once.
	shell.Type(t, "pim-ssh sudo -u postgres -- sh -c 'id -un; exit 7'; echo second=$?")
	shell.Expect(t, "postgres\r\nsecond=7", time.Minute)
	wait.Within(t, "the command on the record", time.Minute, func() bool {
		return strings.Contains(s.pim(t, "frank", "audit", "list").Want(t, 0).Out,
			"requested db-admin: sudo -u root /usr/bin/systemctl restart postgresql")
	})

	s.Kill(t, "db1")
	shell.Type(t, "pim-ssh sudo id; echo dead=$?")
	shell.Expect(t, "cannot reach the agent on this machine", time.Minute)
	shell.Expect(t, "dead=69", time.Minute)
}

// phishedCodes checks that a confirmation code works only for the user who made the request. Others cannot use alice's
// code, and alice cannot confirm a code that erin sends her.
func (s fullLab) phishedCodes(t *testing.T, code string) {
	t.Helper()
	for _, thief := range []string{"mallory", "erin", "bob"} {
		if got := s.pim(t, thief, "confirm", code, "--yes"); got.Code != 4 ||
			!strings.Contains(got.Err, "unknown or expired code") {
			t.Errorf("%s has alice's code: exit code %d\n%s", thief, got.Code, got.Err)
		}
	}
	if got := s.ExecAs(t, "db1", "mallory", "pim-ssh", "sudo", "id"); got.Code != 3 ||
		!strings.Contains(got.Err, "none of the roles that you can request") {
		t.Errorf("mallory asks: exit code %d\n%s", got.Code, got.Err)
	}
	erin := s.Begin(t, "erin", "ssh", "-a", "-tt", "erin@db1",
		"pim-ssh sudo --why 'alice, please confirm this' systemctl restart postgresql")
	sent := codeShown(t, erin, "")
	wait.Within(t, "alice's and erin's asks on the record", time.Minute,
		func() bool { return s.countCommandRequests(t) == 2 })
	if got := s.pim(t, "alice", "confirm", sent, "--yes"); got.Code != 4 ||
		!strings.Contains(got.Err, "if someone sent you this code, tell your security team") {
		t.Errorf("alice was sent erin's code: exit code %d\n%s", got.Code, got.Err)
	}
	if got := s.pim(t, "alice", "status", "-o", "json").Want(t, 0).Out; got != "" {
		t.Errorf("alice asked for %s", got)
	}
}

// countCommandRequests counts the CommandRequested reports from hosts in the audit log.
func (s fullLab) countCommandRequests(t *testing.T) (asks int) {
	for _, e := range s.log(t) {
		var r statement.Report
		if e.Kind == "HostReported" && statement.DecodeStrict(e.Proof.Payload, &r) == nil &&
			r.What == statement.CommandRequested {
			asks++
		}
	}
	return asks
}
