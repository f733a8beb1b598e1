//go:build lab && slow

package lab

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// staleRoles is policy YAML with one role for each `offline` mode. They cover every host and need no approval.
const staleRoles = `
roles:
  strict:
    offline: strict
    hosts: any
    accounts: [root]
    sudo: [{as: root, commands: [ALL]}]
    eligible: [alice, bob]
    approvals: none
    plain_key: true
    longest: 1h
  grace:
    offline: {grace: 20s}
    hosts: any
    accounts: []
    sudo: [{as: postgres, commands: [ALL]}]
    eligible: [erin]
    approvals: none
    plain_key: true
    longest: 1h
  window:
    offline: window
    hosts: any
    accounts: []
    sudo: [{as: postgres, commands: [ALL]}]
    eligible: [alice]
    approvals: none
    plain_key: true
    longest: 1h
`

// offlineBound is, by role, how long after a host's last contact with a broker it still allows new sessions.
var offlineBound = map[string]time.Duration{"strict": 15 * time.Second, "grace": 20 * time.Second}

// offlineRefusal matches the error of a disconnected host. It captures the time since the last contact, the limit, and
// the mode.
var offlineRefusal = regexp.MustCompile(`last reached a broker ([0-9a-z]+) ago, ` +
	`and the role allows no new sessions after ([0-9a-z]+) without contact \(offline: ([a-z]+)`)

// offlineBounds checks a host that has lost contact with the brokers. It must refuse new sessions, and say why: after
// three heartbeats for a strict role, after the grace period for a role that has one, and never for `offline: window`.
// Running sessions continue, even if revoked meanwhile. When the host reconnects, it must end those that were revoked,
// and allow new sessions again.
func (s fullLab) offlineBounds(t *testing.T) {
	bobs := s.grant(t, "bob", "strict@web1", "20m")
	s.grant(t, "erin", "grace@web1", "20m")
	s.grant(t, "alice", "window@web1", "20m")
	s.grant(t, "alice", "strict@web1", "20m")
	sudo := func(user, line string) labtest.Result {
		return s.ExecAs(t, "web1", user, "sh", "-c", "sudo -n "+line)
	}
	starts := map[string]func() bool{
		"strict": func() bool { return sudo("alice", "true").Code == 0 },
		"grace":  func() bool { return sudo("erin", "-u postgres true").Code == 0 },
		"window": func() bool { return sudo("alice", "-u postgres true").Code == 0 },
	}
	for mode, start := range starts {
		wait.Within(t, mode, time.Minute, start)
	}
	s.awaitSuccess(t, "web1", "bob", "sudo -n true")
	s.BeginLab(t, "exec", "web1", "--as", "bob", "--", "sudo", "-n", "sleep", "7991")
	s.awaitRunning(t, "web1", "sleep 7991")
	s.Cut(t, "web1")
	s.pim(t, "dave", "revoke", bobs, "--no-wait").Want(t, 0) // the host does not learn of it
	s.wantNoStartAfterBound(t, "strict", "bob", "true")
	// alice has an active grant of another role, so PAM accepts her. That must not make the strict role's sudo rule
	// work.
	wait.Within(t, "a stale role's rule beside a live one", time.Minute, func() bool {
		return sudo("alice", "id").Code != 0
	})
	wait.Within(t, "her other window goes on, once the stale rule is gone", time.Minute, starts["window"])
	s.wantNoStartAfterBound(t, "grace", "erin", "-u postgres true")
	if len(s.running(t, "web1", "sleep 7991")) == 0 {
		t.Error("what ran ended with the bound: only its window or a revocation ends it")
	}
	// otherwise web1 would count as connected
	wait.Within(t, "the broker to see that nobody is there", time.Minute, func() bool {
		return s.Exec(t, "b1", "ss", "-Htn", "state", "established", "dst", "10.77.0.22").Want(t, 0).Out == ""
	})
	s.Heal(t, "web1")
	wait.Within(t, "the revocation to arrive", time.Minute, func() bool {
		return len(s.running(t, "web1", "sleep 7991")) == 0
	})
	for mode, start := range starts {
		wait.Within(t, mode+" starts again", time.Minute, start)
	}
	s.wantNoAccess(t, "bob", "web1", "root")
}

// wantNoStartAfterBound repeats a user's sudo on web1, which is disconnected, until it is refused. It checks that the
// refusals begin at the role's offline limit, neither earlier nor later.
func (s fullLab) wantNoStartAfterBound(t *testing.T, mode, user, line string) {
	t.Helper()
	const imprecise = 3 * time.Second // the host stores the time of the last contact once a second
	received, err := time.Parse(time.RFC3339,
		strings.TrimSpace(string(s.Get(t, "web1", "/var/lib/pim-ssh/host/heard"))))
	if err != nil {
		t.Fatal(err)
	}
	var refused labtest.Result
	wait.Within(t, mode+" starts nothing more", time.Minute, func() bool {
		typed := time.Now()
		refused = s.ExecAs(t, "web1", user, "sh", "-c", "sudo -n "+line)
		if age := typed.Sub(received); refused.Code == 0 && age > offlineBound[mode]+imprecise {
			t.Errorf("%s: sudo started what was typed %v after the last word of a broker", mode, age)
		}
		return refused.Code != 0
	})
	output := offlineRefusal.FindStringSubmatch(refused.Err)
	if output == nil || output[3] != mode || !strings.Contains(refused.Err, "try: pim-ssh host list") {
		t.Fatalf("%s gets\n%s", user, refused.Err)
	}
	age, _ := time.ParseDuration(output[1])
	bound, _ := time.ParseDuration(output[2])
	if bound != offlineBound[mode] || age < bound {
		t.Errorf("%s: refused %v after the last word, the bound is %v", mode, age, bound)
	}
}
