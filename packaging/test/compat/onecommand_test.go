//go:build root && slow && platforms

package compat

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"
)

// 0.6.0 cannot verify a request for one command, so brokers must keep it from that release's programs.
func TestReleasedProgramsAreSparedCommands(t *testing.T) {
	forEach(t, releases[5:6], func(t *testing.T, r release) {
		old := r.build(t)
		today := currentBuild(t)
		l := newDeploymentWithAHost(t, r, old)
		alice := l.users["alice"]
		bob := l.users["bob"]
		dave := l.users["dave"]
		run := func(want string) {
			t.Helper()
			_, talk, code := alice.run(today, "run", "postgres@db1", "--role", "db-admin", "--why", "INC-42 replica lag", "--no-wait", "--", "uptime")
			if code != 125 || !strings.Contains(talk, want) {
				t.Fatalf("run exits with %d, and does not say %q:\n%s", code, want, talk)
			}
		}

		run("pim-ssh cluster rules 10")
		for _, name := range brokerNames {
			l.upgrade(today, name)
		}
		run("pim-ssh cluster rules 10")
		if _, talk, _ := dave.run(today, "cluster", "rules", "10", "--yes"); !strings.Contains(talk, "0.7.0 for approvers and hosts") {
			t.Errorf("cluster rules does not say who must upgrade:\n%s", talk)
		}

		db1 := l.machines["db1"]
		restartHost := func(b build) {
			db1.stop(t)
			db1.log.reset()
			db1.runAgent(b)
		}
		// The host enforces with this release for long enough to be asked for a command, and is then downgraded.
		enforcing := db1.path("lib/pim-ssh/enforcing")
		must(t, os.MkdirAll(enforcing, 0o755))
		restartHost(today)
		waitFor(t, "the brokers accept a command for db1", func() bool {
			_, talk, _ := alice.run(today, "run", "postgres@db1", "--role", "db-admin", "--why", "INC-42 replica lag", "--no-wait", "--", "uptime")
			return strings.Contains(talk, "an approver with pim-ssh 0.7.0")
		})
		id := regexp.MustCompile(`r-[a-z2-7]{26}`).FindString(bob.mustRun(today, 0, "inbox", "--json"))
		must(t, os.RemoveAll(enforcing))
		restartHost(old)

		var watch process
		watch.start(t, bob.command(context.Background(), old, "inbox", "--watch"))
		watch.killAfterTest(t, "inbox --watch")
		wantNoAlarm := func(who, text string) {
			t.Helper()
			if regexp.MustCompile(`skipped|verif(y|ication)|unknown|` + id[2:9]).MatchString(text) {
				t.Errorf("%s of %s:\n%s", who, r.version, text)
			}
		}
		wantQuietLists := func() {
			t.Helper()
			for _, list := range []string{"bob inbox", "bob access list", "dave access list", "alice status --all", "alice status --history"} {
				words := strings.Fields(list)
				out, talk, code := l.users[words[0]].run(old, words[1:]...)
				wantNoAlarm(list, out+talk)
				if code != 0 {
					t.Errorf("%s exits with %d: %s", list, code, talk)
				}
			}
		}

		wantQuietLists()
		if _, talk, code := bob.run(old, "approve", id, "--yes"); code == 0 || !strings.Contains(talk, "upgrade pim-ssh to 0.7.0") {
			t.Errorf("approve exits with %d:\n%s", code, talk)
		}
		bob.mustRun(today, 0, "approve", id, "--yes")
		wantQuietLists()

		// A shell still works, and comes after the command in the streams of the approver and the host.
		l.request(old, "shell", "alice", "db-admin@db1", "--for", "20m")
		waitFor(t, "inbox --watch prints the request", func() bool { return strings.Contains(watch.log.String(), l.stems["shell"][:5]) })
		wantNoAlarm("inbox --watch", watch.log.String())
		if shown := bob.mustRun(old, 0, "show", "r-"+l.stems["shell"]); strings.Contains(shown, "verification failed") {
			t.Errorf("the requester's earlier grants:\n%s", shown)
		}
		l.approve(old, "shell", "bob")
		l.awaitOpen("db1", "shell")
		if text := db1.log.String(); strings.Contains(text, id[2:]) || strings.Contains(text, `"command"`) {
			t.Errorf("the host got the command's grant:\n%s", text)
		}
	})
}
