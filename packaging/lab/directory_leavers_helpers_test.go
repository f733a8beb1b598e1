//go:build lab && slow

package lab

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/test/wait"
)

// unblock checks that after victor is unblocked, he must log in afresh. It starts with the SSO session that he created
// while he was blocked.
func (s directoryLab) unblock(t *testing.T) {
	s.pim(t, "dave", "unblock", "victor@corp", "--why", "new laptop").Want(t, 0)
	wantSaid(t, s.tryRequest(t, "victor", "db-admin@db1").Want(t, 3), "pim-ssh login --fresh")
	wantSaid(t, s.pim(t, "victor", "login").Want(t, 3), "pim-ssh login --fresh") // this reuses the browser's old session
	wait.Within(t, "a login that is newer than the unblock", 2*timeout, func() bool {
		return s.pim(t, "victor", "login", "--fresh").Code == 0
	})
}

// hook installs the manual's script for leavers, and lets mallory run it as a blocker. It checks that the script ends
// the root shells of an SSO user and of a user with a listed key.
func (s directoryLab) hook(t *testing.T) {
	page := read(t, filepath.Join(top, "packaging/doc/integrate/leavers.md"))
	s.Put(t, "desk", "/usr/local/bin/pim-leaver", 0o755, regexp.MustCompile("#!/bin/sh[^`]*").Find(page))
	s.revise(t, "roles:\n", "blockers: [mallory]\nroles:\n  listed-root: {hosts: any, accounts: [root], "+
		"eligible: [alice], approvals: {count: 1, from: [approvers]}, longest: 1h}\n")
	subject := strings.TrimSpace(s.Do(t, "directory", "subject", "victor").Out)
	for _, leaver := range []struct {
		name, role, command string
		hook                []string
	}{
		{"victor", "root", "sleep 7934", []string{"pim-leaver", "victor", subject}},
		{"alice", "listed-root", "sleep 7935", []string{"pim-leaver", "alice"}},
	} {
		s.grant(t, leaver.name, leaver.role+"@db1", "20m", "carol")
		s.awaitLogin(t, leaver.name, "root@db1")
		s.BeginLab(t, append([]string{"as", leaver.name, "--"}, sshLine("root@db1", leaver.command+"; true")...)...)
		s.awaitRunning(t, "db1", leaver.command)
		began := time.Now()
		s.As(t, "mallory", leaver.hook...).Want(t, 0)
		wait.Within(t, "the end of the root shell", timeout, func() bool { return len(s.running(t, "db1", leaver.command)) == 0 })
		t.Logf("%s was out %s after the hook started", leaver.name, time.Since(began).Round(time.Millisecond))
		s.wantNoAccess(t, leaver.name, "db1", "root")
	}
	s.awaitSuccess(t, "db1", "root", "grep -qw alice /run/pim-ssh/blocked-keys")
}

func (s directoryLab) stolenHook(t *testing.T) {
	s.tryRequest(t, "mallory", "listed-root@db1").Refused(t)
	s.wantNoAccess(t, "mallory", "db1", "root")
	for _, line := range []string{"audit list", "host list", "inbox", "unblock alice --why spite", "block dave --why spite"} {
		s.pim(t, "mallory", strings.Fields(line)...).Want(t, 3)
	}
	s.As(t, "mallory", "pim-leaver", "gwen").Want(t, 0)

	s.pim(t, "dave", "block", "mallory", "--why", "key stolen").Want(t, 0)
	for _, user := range []string{"alice", "gwen"} {
		s.pim(t, "dave", "unblock", user, "--why", "blocked by a thief").Want(t, 0)
		s.As(t, "mallory", "pim-leaver", user).Want(t, 3)
	}
	id := s.grant(t, "alice", "listed-root@db1", "20m", "gwen")
	s.awaitLogin(t, "alice", "root@db1")
	s.pim(t, "alice", "cancel", id).Ended(t)
}
