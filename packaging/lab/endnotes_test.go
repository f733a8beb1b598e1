//go:build lab && (medium || slow)

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

const (
	mayContinue = "work that it started in containers may continue, unrecorded"
	cannotTell  = "cannot tell whether work continues in a container or another cgroup, unrecorded: "
	repairDpkg  = "so packages may be half installed; run as root: dpkg --configure -a"
)

// addEndRoles adds two roles that need no approval: deployer gives a login as deploy, and logs gives the group adm.
func (s fullLab) addEndRoles(t *testing.T) {
	const role = "eligible: [engineers], approvals: none, plain_key: true, longest: 1h}\n"
	s.revise(t, "\nroles:\n", "\nroles:\n"+
		"  deployer: {hosts: any, accounts: [deploy], "+role+
		"  logs: {hosts: any, groups: [adm], "+role)

	// deploy now needs a grant on db1, so the agent reloads sshd. Our enforce returns only after the agent's has
	// finished.
	s.awaitSuccess(t, "db1", "root", "test -e /var/lib/pim-ssh/enforcing/deploy && pim-hostd enforce")
	s.AwaitSSHD(t, "db1")
}

// rootGrant gives alice root on a host through the role "recorded", waits until her sudo works, and returns the grant's
// id.
func (s fullLab) rootGrant(t *testing.T, host, length string) string {
	t.Helper()
	grant := s.grant(t, "alice", "recorded@"+host, length, "bob")
	s.awaitSuccess(t, host, "alice", "sudo -n true")
	return grant
}

// awaitOutput repeats a pim-ssh command until its output contains words, ignoring line breaks, and returns its result.
func (s fullLab) awaitOutput(t *testing.T, words, user string, args ...string) (got labtest.Result) {
	t.Helper()
	if !wait.Poll(timeout, func() bool {
		got = s.pim(t, user, args...)
		return strings.Contains(strings.Join(strings.Fields(got.Out+got.Err), " "), words)
	}) {
		t.Fatalf("pim-ssh %v does not say %q:\n%s%s", args, words, got.Out, got.Err)
	}
	return got
}

func wantNoNotes(t *testing.T, said, host string) {
	t.Helper()
	if strings.Contains(said, host+": ") {
		t.Errorf("want no note on the end, got:\n%s", said)
	}
}

// The container clients here are copies of sleep. TestReportAtEndOfGrantNamesAffectedDockerAndPodmanContainers has the
// real ones.
func TestReportAtEndOfGrantSaysWhatKeepsRunningAndWhatWasKilled(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t)}
	s.addEndRoles(t)
	t.Run("db1", func(t *testing.T) {
		t.Parallel()
		s.sh(t, "db1", "cp /bin/sleep /usr/bin/docker; cp /bin/sleep /usr/local/bin/kubectl")
		s.awaitSuccess(t, "db1", "root",
			"[ $(cat /proc/$(systemctl show -P MainPID pim-hostd)/fdinfo/* | grep -c '^fanotify ino') = 2 ]")
		t.Run("a client in a login", s.clientIsReportedEverywhere)
		t.Run("clients of others", s.otherUsersClientsAreNotReported)
		t.Run("a restart and an extension", s.clientIsRemembered)
		t.Run("an agent that could not watch", s.blindAgentSaysSo)
	})
	t.Run("web1", func(t *testing.T) {
		t.Parallel()
		t.Run("a moved process", s.movedProcessIsReported)
		t.Run("dpkg", s.interruptedDpkgIsReported)
		t.Run("a container's monitor", s.stoppedMonitorIsReported)
		t.Run("a process with the group", s.killedMemberIsReported)
	})
}

func (s fullLab) clientIsReportedEverywhere(t *testing.T) {
	grant := s.rootGrant(t, "db1", "10m")
	s.ssh(t, "alice", "root@db1", "docker 0.5").Want(t, 0)
	s.ssh(t, "alice", "alice@db1", "echo kubectl 0.5 | sudo -i").Want(t, 0)

	const note = "a session ran docker, kubectl: " + mayContinue
	wantWords(t, s.end(t, grant), "db1: "+note)
	s.awaitOutput(t, "db1: "+note, "alice", "show", grant).Want(t, 0)
	s.awaitOutput(t, `"work_left":["db1"]`, "alice", "show", grant, "--json").Want(t, 0)
	s.awaitOutput(t, note, "frank", "audit", "show", grant).Answered(t)
	s.awaitOutput(t, "work may continue unrecorded on db1", "frank", "audit", "grants").Answered(t)
	played := s.awaitOutput(t, "verified: ", "frank", "audit", "play", grant, "--identity", "recordings.key", "--text")
	wantWords(t, played.Want(t, 0).Err, "note: db1 reports: "+note)
}

func (s fullLab) otherUsersClientsAreNotReported(t *testing.T) {
	quiet := s.rootGrant(t, "db1", "10m")
	shell := s.Begin(t, "alice", "ssh", "root@db1", "cat /usr/bin/docker >/dev/null; exec sleep 7921")
	s.awaitRunning(t, "db1", "sleep 7921")
	s.sh(t, "db1", "docker 1")
	other := s.grant(t, "erin", "deployer@db1", "10m")
	s.ssh(t, "erin", "deploy@db1", "docker 1").Want(t, 0)

	wantWords(t, s.pim(t, "erin", "cancel", other, "--wait", "1m").Want(t, 0).Err, "a session ran docker: "+mayContinue)
	wantNoNotes(t, s.end(t, quiet), "db1")
	shell.Wait(t, timeout)
}

func (s fullLab) clientIsRemembered(t *testing.T) {
	grant := s.grant(t, "erin", "deployer@db1", "20s")
	s.ssh(t, "erin", "deploy@db1", "docker 0.5").Want(t, 0)
	s.pim(t, "erin", "extend", grant, "--for", "10m", "--why", "the test needs more time").Want(t, 0)
	s.sh(t, "db1", "systemctl restart pim-hostd")
	s.awaitSuccess(t, "db1", "root", "journalctl -u pim-hostd | grep 'sessions continue.*"+grant+"'")
	wantWords(t, s.pim(t, "erin", "cancel", "--yes", "--wait", "1m").Want(t, 0).Err, "a session ran docker: "+mayContinue)
}

func (s fullLab) blindAgentSaysSo(t *testing.T) {
	grant := s.rootGrant(t, "db1", "10m")
	shell := s.Begin(t, "alice", "ssh", "root@db1")
	shell.Expect(t, "root@db1:", timeout)
	s.sh(t, "db1", "systemctl kill --kill-whom=main -s STOP pim-hostd")
	shell.Type(t, "docker 0; touch /run/client-exited")
	s.awaitSuccess(t, "db1", "root", "test -e /run/client-exited")
	s.sh(t, "db1", "systemctl kill --kill-whom=main -s CONT pim-hostd")
	wantWords(t, s.end(t, grant), cannotTell+"a container client exited before")
	shell.Wait(t, timeout)

	grant = s.rootGrant(t, "db1", "10m")
	shell = s.Begin(t, "alice", "ssh", "root@db1", "sleep 7922")
	s.awaitRunning(t, "db1", "sleep 7922")
	s.sh(t, "db1", `mkdir /run/systemd/system/pim-hostd.service.d; cd /run/systemd/system/pim-hostd.service.d
		printf '[Service]\nSystemCallFilter=~fanotify_init\n' >blind.conf; systemctl daemon-reload; systemctl restart pim-hostd`)
	wantWords(t, s.end(t, grant), cannotTell, "restarted during a session")
	shell.Wait(t, timeout)

	unused := s.grant(t, "erin", "deployer@db1", "10m")
	wantWords(t, s.end(t, s.rootGrant(t, "db1", "10m")), cannotTell+"pim-hostd cannot use fanotify")
	wantNoNotes(t, s.end(t, unused), "db1")
}

func (s fullLab) movedProcessIsReported(t *testing.T) {
	grant := s.rootGrant(t, "web1", "10m")
	s.ssh(t, "alice", "root@web1", "systemd-run -q --scope setsid -f sleep 7923"+detached).Want(t, 0)
	s.awaitRunning(t, "web1", "sleep 7923")
	s.sh(t, "web1", "systemctl restart pim-hostd")
	wantWords(t, s.end(t, grant), "web1: processes left the grant's cgroup and may continue, unrecorded: sleep\n")
	s.sh(t, "web1", "kill $(pgrep -fx 'sleep 7923')")
}

// slowPackage is a shell script that builds /tmp/slow.deb, whose postinst hangs if /run/slow exists.
const slowPackage = `mkdir -p /tmp/slow/DEBIAN; cd /tmp/slow/DEBIAN; chmod 755 .
	printf 'Package: slow\nVersion: 1\nArchitecture: all\nMaintainer: lab\nDescription: slow\n' >control
	printf '#!/bin/sh\n[ ! -e /run/slow ] || sleep 7924\n' >postinst; chmod 755 postinst
	dpkg-deb -b /tmp/slow /tmp/slow.deb`

func (s fullLab) interruptedDpkgIsReported(t *testing.T) {
	s.sh(t, "web1", slowPackage)
	for _, isAgentDown := range []bool{false, true} {
		grant := s.rootGrant(t, "web1", "20s")
		shell := s.Begin(t, "alice", "ssh", "root@web1", "touch /run/slow; dpkg -i /tmp/slow.deb")
		s.awaitRunning(t, "web1", "sleep 7924")
		if isAgentDown {
			s.Kill(t, "web1")
		}
		shell.Wait(t, timeout)
		if isAgentDown {
			s.Start(t, "web1")
		}
		s.awaitOutput(t, "web1: stopped dpkg, "+repairDpkg, "alice", "show", grant)
		wantWords(t, s.sh(t, "web1", "dpkg -s slow"), "half-configured")
		wantWords(t, s.sh(t, "web1", "rm /run/slow; dpkg --configure -a; dpkg -s slow"), "install ok installed")
	}

	grant := s.rootGrant(t, "web1", "10m")
	s.ssh(t, "alice", "root@web1", "dpkg -i /tmp/slow.deb").Want(t, 0)
	wantNoNotes(t, s.end(t, grant), "web1")
}

func (s fullLab) stoppedMonitorIsReported(t *testing.T) {
	s.sh(t, "web1", "cp /bin/sleep /usr/bin/conmon; cp /bin/sleep /usr/bin/aptitude")
	grant := s.grant(t, "erin", "deployer@web1", "10m")
	shell := s.Begin(t, "erin", "ssh", "-t", "deploy@web1", "setsid -f conmon 7925"+detached+"; aptitude 7925")
	shell.Expect(t, "conmon will be stopped when "+grant+" ends; to keep the containers of deploy running, add "+
		"accept: [user_services deploy]", timeout)
	wantWords(t, s.end(t, grant), "run as deploy: podman system migrate", "accept: [user_services deploy]",
		"stopped aptitude, so packages may be half installed")
	shell.Wait(t, timeout)

	// After a grant of root, the note must name each account that ran conmon.
	grant = s.rootGrant(t, "web1", "10m")
	said := s.ssh(t, "alice", "alice@web1", "sudo sh -c 'for user in bob carol; do runuser -u $user -- setsid -f conmon 7927"+detached+
		"; done; until [ $(pgrep -cx conmon) = 2 ]; do :; done'").Want(t, 0).Err
	wantWords(t, said, "to keep a rootless container running")
	wantWords(t, s.pim(t, "alice", "cancel", grant, "--wait", "1m", "--json").Want(t, 0).Out,
		`"end_notes":["web1: stopped the helpers of rootless podman; to repair it, run as bob, carol: `)
}

// awaitLateLoginsOver waits until the user is in the group adm, and the agent has stopped killing new processes outside
// the grant that have this group.
func (s fullLab) awaitLateLoginsOver(t *testing.T, host, user string) {
	t.Helper()
	s.awaitSuccess(t, host, "root", "id -Gn "+user+" | grep -w adm && setpriv --reuid "+user+" --regid adm --clear-groups sleep 2")
}

func (s fullLab) killedMemberIsReported(t *testing.T) {
	s.sh(t, "web1", "cp /bin/sleep /usr/bin/conmon")
	grant := s.grant(t, "erin", "logs@web1", "10m")
	s.awaitLateLoginsOver(t, "web1", "erin")
	s.sh(t, "web1", "systemd-run -q --slice user-$(id -u erin).slice setpriv --reuid erin --regid adm --clear-groups conmon 7926")
	login := s.Begin(t, "erin", "ssh", "-t", "erin@web1", "read line")
	login.Expect(t, "conmon will be stopped when "+grant+" ends; to keep a rootless container running", timeout)
	login.Type(t, "")
	login.Wait(t, timeout)

	said := s.pim(t, "erin", "cancel", grant, "--wait", "1m").Want(t, 0).Err
	wantWords(t, said, "web1: stopped processes outside its sessions that had its groups: conmon",
		"run as erin: podman system migrate")
	if strings.Contains(said, "no sessions were open") {
		t.Errorf("cancel says that nothing was open:\n%s", said)
	}
}
