//go:build lab

package lab

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
)

// guideMachines are the machines of installing.md.
var guideMachines = []string{"b1", "b2", "b3", "db1", "desk"}

// TestGuides follows four guides word for word, from bare machines on. TestRunbooks follows operating.md.
func TestGuides(t *testing.T) {
	t.Parallel()
	debs := packages(t)
	r := newGuideReader(t, labtest.Up(t, "--bare", "--brokers", "3", "--hosts", "1"))
	r.install(t, debs)
	r.pim(t, "alice", "return", r.values["r-7k2mq"]).Want(t, 0)

	r.followGuide(t, "use/request-access.md", guideChecks{
		"Work": func(t *testing.T, follow func()) {
			r.wantRestartOfPostgres(t, follow)
			r.awaitRefusal(t, "erin")
		},
		"Ask from the host": r.wantRestartOfPostgres,
	})
	r.followGuide(t, "use/approve.md", guideChecks{
		"Decide a request": func(t *testing.T, follow func()) {
			follow()
			r.awaitLogin(t, "alice")
		},
		"Say no, or end a grant": func(t *testing.T, follow func()) {
			follow()
			r.awaitRefusal(t, "alice")
			if state := r.showJSON(t, "alice", r.values["r-4xw6d"])["state"]; state != "denied" {
				t.Errorf("the request for root is %v", state)
			}
		},
	})
	r.followGuide(t, "audit/audit-log.md", guideChecks{
		"Evidence for others": func(t *testing.T, follow func()) {
			follow()
			for file, words := range map[string]string{"report.html": "db-admin", "events.csv": "INC-42 replica lag"} {
				if !strings.Contains(string(read(t, filepath.Join(r.home(t, "frank$"), file))), words) {
					t.Errorf("%s lacks %q", file, words)
				}
			}
		},
	})
}

// install follows installing.md, with the policy that it prints.
func (r *guideReader) install(t *testing.T, debs map[string]string) {
	t.Helper()
	r.givePackages(t, debs, guideMachines...)
	person := regexp.MustCompile(`(?m)^  ([a-z]+): +\{keys: \["(ssh-ed25519 AAAA…)`)
	policy := readGuide(t, "deploy/production.md").policy
	for _, m := range person.FindAllStringSubmatch(policy, -1) {
		policy = strings.Replace(policy, m[0], strings.Replace(m[0], m[2], r.publicKey(t, m[1]), 1), 1)
	}
	r.edit = func(string) string { return r.pastePrinted(policy) }
	r.followGuide(t, "deploy/production.md", guideChecks{
		"5. Enrol the host": func(t *testing.T, follow func()) {
			follow()
			r.As(t, "dave", "rm", "db1.token").Want(t, 0)
			r.Exec(t, "db1", "rm", "db1.token").Want(t, 0)
		},
		"6. Enforce": func(t *testing.T, follow func()) {
			r.Put(t, "db1", "/etc/sudoers.d/mallory", 0o440, []byte("mallory ALL=(ALL:ALL) NOPASSWD: ALL\n"))
			r.AwaitSSHD(t, "db1")
			r.ssh(t, "mallory", "db1", "sudo -n id").Want(t, 0)
			follow()
			r.AwaitSSHD(t, "db1")
			r.ssh(t, "mallory", "db1", "sudo -n id").Want(t, 1)
			r.wantNoAccess(t, "alice", "db1", "postgres")
			if kit := r.Get(t, "desk", "/home/dave/break-glass/ssh_config"); !strings.Contains(string(kit), "db1") {
				t.Errorf("the kit lacks db1:\n%s", kit)
			}
		},
	})
}

// awaitLogin waits until a person's grant opens postgres on db1.
func (r *guideReader) awaitLogin(t *testing.T, person string) {
	t.Helper()
	labtest.WaitFor(t, person+"'s login as postgres", time.Minute, func() bool {
		return r.ssh(t, person, "postgres@db1", "whoami").Out == "postgres\n"
	})
}

// awaitRefusal waits until db1 refuses that login.
func (r *guideReader) awaitRefusal(t *testing.T, person string) {
	t.Helper()
	labtest.WaitFor(t, "db1 to refuse "+person+" as postgres", time.Minute, func() bool {
		return r.ssh(t, person, "postgres@db1", "true").Code == 255
	})
}

// wantRestartOfPostgres checks that sudo really ran the command.
func (r *guideReader) wantRestartOfPostgres(t *testing.T, follow func()) {
	t.Helper()
	invocation := func() string {
		return r.Exec(t, "db1", "systemctl", "show", "--property=InvocationID", "postgresql").Want(t, 0).Out
	}
	before := invocation()
	follow()
	if invocation() == before {
		t.Error("postgresql was not restarted")
	}
}
