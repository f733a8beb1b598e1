//go:build slow

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"pim-ssh/packaging/test/testcache"
	"pim-ssh/packaging/test/wait"
)

// trial is the directory of a trial deployment that `pim-brokerd dev` runs.
type trial string

func (d trial) path(name string) string { return filepath.Join(string(d), name) }

// pim runs pim-ssh as one of the trial's sample users, and returns its output.
func (d trial) pim(t *testing.T, user string, args ...string) string {
	t.Helper()
	return output(t, d.path("as"), append([]string{user, "pim-ssh", "--quiet"}, args...)...)
}

// await waits until a file in the trial's directory contains text.
func (d trial) await(t *testing.T, file, text string) {
	t.Helper()
	var got []byte
	if !wait.Poll(time.Minute, func() bool {
		got, _ = os.ReadFile(d.path(file))
		return strings.Contains(string(got), text)
	}) {
		t.Fatalf("%s lacks %q:\n%s", file, text, got)
	}
}

func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v", cmd, err)
	}
	return strings.TrimSpace(string(out))
}

// startTrial starts a trial broker, and a bot that can approve the roles db-admin and root. It returns the trial and
// the broker's process. The bot logs to bot.log in the trial's directory.
func startTrial(t *testing.T, schedules map[string]schedule) (trial, *os.Process) {
	programs, err := testcache.Programs()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", programs+":"+os.Getenv("PATH"))
	for _, name := range []string{"HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME", "XDG_RUNTIME_DIR"} {
		t.Setenv(name, t.TempDir())
	}
	for _, name := range []string{"SSH_AUTH_SOCK", "PIM_SSH_CONFIG", "PIM_SSH_BROKER", "PIM_SSH_PROXY"} {
		t.Setenv(name, "")
	}
	d := trial(t.TempDir())
	broker := exec.CommandContext(t.Context(), "pim-brokerd", "dev", "--dir", string(d))
	must(t, broker.Start())
	t.Cleanup(func() { broker.Wait() })
	d.await(t, "ready", "READY")

	output(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", d.path("key"))
	d.pim(t, "dave", "policy", "edit", "--yes", "--policy", d.path("policy.yaml"),
		fmt.Sprintf("people.pim-ssh-oncall={keys: [%q]}", output(t, "cat", d.path("key.pub"))),
		"groups.approvers=[bob, carol, gwen, pim-ssh-oncall]", "alerts.fast_approval.threshold=10m")
	output(t, "pim-ssh", "login", "--no-sso", d.path("chain"), "--key", d.path("key"))

	file, err := os.Create(d.path("bot.log"))
	must(t, err)
	log.SetOutput(file)
	b := bot{schedules: schedules, retryEvery: 200 * time.Millisecond, outcomes: map[string]string{}}
	stopped := make(chan error)
	go func() { stopped <- b.run(t.Context()) }()
	t.Cleanup(func() {
		<-stopped
		log.SetOutput(os.Stderr)
		file.Close()
	})
	return d, broker.Process
}

func TestOnCallBotApprovesUntilShiftEndAgainstRealBroker(t *testing.T) {
	shiftEnd := time.Now().Add(50 * time.Minute).Truncate(time.Second)
	p, mock := newPagerDuty(t, shiftEnd)
	d, broker := startTrial(t, map[string]schedule{
		"db-admin": p.schedule("P1", []int{1}),
		"root":     commandSchedule([]string{"echo", "alice", shiftEnd.Format(time.RFC3339)}),
	})
	filed := 0
	file := func(user string, args ...string) string {
		t.Helper()
		filed++
		return d.pim(t, user, append(args, "--no-wait", "--why", fmt.Sprint("INC-", filed))...)
	}
	approved := func(id string) string {
		t.Helper()
		d.await(t, "bot.log", id+": approved")
		return "g" + id[1:]
	}
	wantEndsWithShift := func(id string) {
		t.Helper()
		var grant struct{ Until time.Time }
		must(t, json.Unmarshal([]byte(d.pim(t, "alice", "show", "--json", id)), &grant))
		if early := shiftEnd.Sub(grant.Until); early < 0 || early > 2*time.Minute {
			t.Errorf("the grant ends at %s, and the shift at %s", grant.Until, shiftEnd)
		}
	}

	t.Log("a request waits while PagerDuty fails, and is approved afterwards")
	mock.LastPageStatus.Store(500)
	id := file("alice", "request", "db-admin@db1", "--for", "4h")
	d.await(t, "bot.log", "500 Internal Server Error")
	mock.LastPageStatus.Store(429)
	d.await(t, "bot.log", "429 Too Many Requests")
	if shown := d.pim(t, "alice", "show", "--json", id); !strings.Contains(shown, `"state":"pending"`) {
		t.Fatal(shown)
	}
	mock.LastPageStatus.Store(0)
	wantEndsWithShift(approved(id))

	t.Log("extensions and scheduled grants end with the shift")
	first := approved(file("alice", "request", "db-admin@db1", "--for", "10m"))
	wantEndsWithShift(approved(file("alice", "extend", first, "--for", "2h")))
	d.await(t, "bot.log", file("alice", "extend", first, "--for", "1h")+": not approved: the shift of alice ends")
	start := shiftEnd.Add(-10 * time.Minute).Format(time.RFC3339)
	wantEndsWithShift(approved(file("alice", "request", "db-admin@db1", "--for", "1h", "--at", start)))

	t.Log("so does a grant that needs a second approver")
	id = file("alice", "request", "root@db1", "--for", "1h")
	grant := approved(id)
	d.pim(t, "carol", "approve", "--yes", id)
	wantEndsWithShift(grant)

	t.Log("a user who is not on call waits for a human, and only humans raise alerts")
	id = file("erin", "request", "db-admin@db1")
	d.await(t, "bot.log", id+": not approved: erin is not on call")
	d.pim(t, "bob", "approve", "--yes", id)
	var alerts string
	wait.Within(t, "the alert about bob", time.Minute, func() bool {
		alerts = d.pim(t, "frank", "alerts", "--all", "--json")
		return strings.Contains(alerts, "bob approved db-admin for erin only")
	})
	if strings.Contains(alerts, "pim-ssh-oncall approved") {
		t.Error(alerts)
	}

	t.Log("an approval that was refused is tried again after a new revision")
	d.pim(t, "dave", "policy", "edit", "--yes", "--policy", d.path("policy.yaml"), "roles.db-admin.second_factor={approve: totp}")
	refused := file("alice", "request", "db-admin@db1")
	d.await(t, "bot.log", refused+": not approved: pim-ssh approve")
	d.pim(t, "dave", "policy", "edit", "--yes", "--policy", d.path("policy.yaml"), "roles.db-admin.second_factor=none")
	approved(refused)

	t.Log("a broker that stalls cannot delay the signature")
	must(t, broker.Signal(syscall.SIGSTOP))
	r := request{ID: id, User: "erin", Seconds: 60}
	err := approve(t.Context(), r, []shift{{user: "erin", end: shiftEnd}}, time.Now().Add(time.Second-signingTime))
	wasStopped := errors.Is(err, context.DeadlineExceeded) || strings.Contains(fmt.Sprint(err), "killed")
	if !wasStopped {
		t.Errorf("got %v, want it to be killed", err)
	}
}

func TestOnCallBotLogsConfigMistakesAtStartup(t *testing.T) {
	working, _ := newPagerDuty(t, time.Time{})
	delete(working.Users, "erin@corp.example")
	noToken := &pagerDuty{URL: working.URL, TokenFile: filepath.Join(t.TempDir(), "missing")}
	dead := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	t.Cleanup(dead.Close)
	deadURL := &pagerDuty{URL: dead.URL, TokenFile: working.TokenFile}
	d, _ := startTrial(t, map[string]schedule{
		"db-admin":   working.schedule("P1", []int{2}),
		"root":       noToken.schedule("P1", []int{1}),
		"web-deploy": deadURL.schedule("P1", []int{1}),
		"rooot":      commandSchedule([]string{"echo", "alice 2027-01-31T09:00:00Z"}),
		"empty":      commandSchedule([]string{"true"}),
	})
	for _, want := range []string{
		"on call for db-admin: erin@corp.example (not in pagerduty.users)",
		"on call for rooot: alice until 2027-01-31T09:00:00Z",
		"on call for empty: nobody",
		"schedule of root, so its requests wait: PagerDuty: token_file",
		"schedule of web-deploy, so its requests wait: PagerDuty: Get",
		"cannot approve rooot:",
	} {
		d.await(t, "bot.log", want)
	}
	id := d.pim(t, "erin", "request", "db-admin@db1", "--no-wait", "--why", "INC-1")
	d.await(t, "bot.log", id+": not approved: erin is not on call, or has another name in the schedule: erin@corp.example (not in")
	if logged := output(t, "cat", d.path("bot.log")); strings.Contains(logged, "cannot approve db-admin") {
		t.Error(logged)
	}
}
