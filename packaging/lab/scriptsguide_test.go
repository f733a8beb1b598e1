//go:build lab && (medium || slow)

package lab

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// TestScriptingGuideWorksAsWritten follows integrate/scripts.md. The program robot gets mallory's account on desk, with
// a new key and no settings.
func TestScriptingGuideWorksAsWritten(t *testing.T) {
	parallel(t)
	r := newGuideReader(t, labtest.Up(t, "--brokers", "1", "--hosts", "2", "--unrecorded"))
	wait.Within(t, "the hosts to say which policies they read", timeout, func() bool {
		return strings.Count(r.pim(t, "dave", "host", "list").Out, "ready") >= 2
	})
	r.As(t, "mallory", "sh", "-ec", `ssh-add -D; rm -rf .ssh/* .config/pim-ssh .local/state/pim-ssh "$XDG_RUNTIME_DIR/pim-ssh"
		ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519`).Want(t, 0)
	r.instead = strings.NewReplacer("robot$", "mallory$")
	roles := readGuide(t, scriptsGuide).policy
	r.edit = func(policy string) string { return strings.Replace(policy, "\nroles:\n", "\n"+roles, 1) }

	r.followGuide(t, scriptsGuide, guideChecks{
		"Give it two roles": func(t *testing.T, follow func()) {
			r.after["pim-ssh policy edit"] = func(t *testing.T) {
				for _, target := range []string{"look@db1", "look@web1"} {
					wait.Within(t, target, timeout, func() bool { return r.pim(t, "mallory", "run", target, "--why", "test", "--", "true").Code == 0 })
				}
				r.pim(t, "frank", "alerts", "ack", "all", "--why", "set up").Want(t, 0)
			}
			follow()
			if !strings.Contains(r.output, "sshd") {
				t.Errorf("look cannot read the journal:\n%s", r.output)
			}
			r.As(t, "mallory", "sh", "-ec", "for n in $(seq 15); do pim-ssh run look@web1 --why INC-7 -- uptime; done").Want(t, 0)
			for alert := range strings.Lines(r.pim(t, "frank", "alerts", "--json").Want(t, 0).Out) {
				if !strings.Contains(alert, "/etc/group:look") { // a host may notice the new account only after the first grant
					t.Errorf("looking has opened an alert: %s", alert)
				}
			}
		},
		"Run a command": func(t *testing.T, follow func()) {
			stock := read(t, filepath.Join(top, ".cache/nginx/etc/nginx/nginx.conf"))
			r.give(t, "mallory$", "nginx.conf", stock)
			r.give(t, "mallory$", "fix.sh", []byte("cd /srv\nsystemctl restart systemd-journald\nid -un >repaired\n"))
			r.Exec(t, "web1", "mkdir", "-p", "/etc/nginx").Want(t, 0)
			follow()
			if !bytes.Equal(r.Get(t, "web1", "/etc/nginx/nginx.conf"), stock) || string(r.Get(t, "db1", "/srv/repaired")) != "root\n" {
				t.Error("the repair has not happened")
			}
			if approvals := strings.Count(r.pim(t, "frank", "audit", "list", "--json").Out, `"kind":"DecisionFiled"`); approvals != 2 {
				t.Errorf("the repair took %d approvals, want 2", approvals)
			}
			r.pim(t, "mallory", "request", "repair@db1", "--why", "a shell", "--no-wait").Refused(t)
		},
		"Sync the policy every night": func(t *testing.T, follow func()) {
			r.Put(t, "desk", "/home/dave/update-users", 0o755,
				[]byte("#!/bin/sh\nsed -i '/^  .approvers.:/s/]/, erin]/' \"$1\"\n"))
			follow()
			if erin := r.pim(t, "dave", "user", "show", "erin").Want(t, 0).Out; !strings.Contains(erin, "approvers") {
				t.Errorf("the job's edit is not in force:\n%s", erin)
			}
		},
		"Follow the audit log": func(t *testing.T, follow func()) {
			follow()
			r.As(t, "frank", "grep", "-q", "sh -se", "events.jsonl").Want(t, 0)
		},
		"Use the Go client": func(t *testing.T, _ func()) { r.runClientExamples(t) },
	})
}

// runClientExamples runs the examples of broker/client with erin's name and key.
func (r *guideReader) runClientExamples(t *testing.T) {
	r.Put(t, "desk", "/srv/examples", 0o755, buildClientExamples(t,
		strings.NewReplacer(`"nightly"`, `"erin"`, "/var/lib/nightly", "nightly", "/etc/nightly/id_", ".ssh/id_", "/etc/nightly/", "")))
	r.give(t, "erin$", "chain", read(t, filepath.Join(r.home(t, "dave$"), "chain")))
	program := r.Begin(t, "erin", "/srv/examples")

	var id string
	wait.Within(t, "the example's request", timeout, func() bool {
		id = regexp.MustCompile(`r-[a-z2-7]{26}`).FindString(r.pim(t, "bob", "inbox", "--json").Out)
		return id != "" || program.Ended()
	})
	if id != "" {
		r.approve(t, id, "bob")
	}
	if got := program.Wait(t, 2*time.Minute).Want(t, 0); !strings.Contains(got.Out, "(postgres)") {
		t.Errorf("the example did not log in:\n%s%s", got.Out, got.Err)
	}
}

// buildClientExamples returns a program that runs the examples in the order of their file.
func buildClientExamples(t *testing.T, names *strings.Replacer) []byte {
	source := names.Replace(string(read(t, filepath.Join(top, "broker/client/example_test.go"))))
	source = strings.Replace(source, "package client_test", "package main", 1) + "\nfunc main() { ExampleJoin(); Example() }\n"
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	build := exec.CommandContext(t.Context(), "go", "build", "-o", filepath.Join(dir, "examples"), filepath.Join(dir, "main.go"))
	build.Dir = top
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("cannot build the client's examples: %v\n%s", err, output)
	}
	return read(t, filepath.Join(dir, "examples"))
}
