//go:build lab && slow

package lab

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

const production = "deploy/production.md"

// guideMachines are the machines of deploy/production.md.
var guideMachines = []string{"b1", "b2", "b3", "db1", "desk"}

// TestDeployUseAndAuditGuidesWorkAsWritten follows the guides for deploying, using and auditing word for word, starting
// from bare machines. TestOperatorRunbooksWorkAsWritten follows those for operators.
func TestDeployUseAndAuditGuidesWorkAsWritten(t *testing.T) {
	parallel(t)
	debs := packages(t)
	r := newGuideReader(t, labtest.Up(t, "--bare", "--brokers", "3", "--hosts", "2"))
	r.givePackages(t, debs, guideMachines...)
	r.plugInSecurityKeys(t)
	r.followGuide(t, production, guideChecks{
		"6. Add stewards and users": func(t *testing.T, follow func()) {
			follow()
			r.addUsers(t, "frank", "alice", "erin", "bob")
		},
		"7. Write the roles": func(t *testing.T, follow func()) {
			r.edit = func(policy string) string { return withProductionRoles(t, policy) }
			follow()
		},
		"9. Enforce": r.wantEnforcing,
		"12. Turn on admin roles": func(t *testing.T, follow func()) {
			r.followDailyGuides(t, debs) // their examples have permanent admins
			follow()
			r.pim(t, "frank", "audit", "verify").Refused(t)
		},
	})
}

// withProductionRoles replaces the stewards, operators, auditors and roles in a policy with the YAML block of
// deploy/production.md.
func withProductionRoles(t *testing.T, policy string) string {
	t.Helper()
	replaced := regexp.MustCompile(`(?m)^(stewards|operators|operator_second_factor|auditors|roles):.*\n( .*\n)*`)
	return replaced.ReplaceAllString(policy, "") + readGuide(t, production).policy
}

// addUsers adds each user with the commands that deploy/production.md shows for carol. Only carol and frank become
// stewards.
func (r *guideReader) addUsers(t *testing.T, users ...string) {
	t.Helper()
	forCarol := readGuide(t, production).section(t, "6. Add stewards and users")
	for _, user := range users {
		var s guideSection
		for _, c := range forCarol.commands {
			if user != "carol" && user != "frank" {
				c.line = strings.TrimSuffix(c.line, " --steward --security-key")
			}
			c.prompt = strings.Replace(c.prompt, "carol", user, 1)
			c.line = strings.Replace(c.line, "carol", user, 1)
			c.shows = strings.Split(strings.ReplaceAll(strings.Join(c.shows, "\n"), "carol", user), "\n")
			s.commands = append(s.commands, c)
		}
		r.follow(t, s)
	}
}

// followDailyGuides follows the guides for using and auditing a deployment, for break-glass and for a bastion.
func (r *guideReader) followDailyGuides(t *testing.T, debs map[string]string) {
	t.Helper()
	r.pim(t, "alice", "cancel", r.values["r-7k2mq"]).Ended(t)
	// These guides also have users who join with the signed policy file, and sign with whatever is in their ssh-agent.
	r.pim(t, "dave", "policy", "chain", "--out", "chain").Want(t, 0)
	r.carry(t, "chain", "alice$")
	r.pim(t, "alice", "login", "--no-sso", "chain").Want(t, 0)

	r.followGuide(t, "use/request-access.md", guideChecks{
		"Use ssh and sudo": r.wantRestartOfPostgres,
		"Cancel a request or grant": func(t *testing.T, follow func()) {
			follow()
			r.awaitRefusal(t, "erin")
		},
		"Request sudo from the host": r.wantRestartOfPostgres,
	})
	r.followGuide(t, "use/approve.md", guideChecks{
		"Decide a request": func(t *testing.T, follow func()) {
			follow()
			r.awaitLogin(t, "alice")
		},
		"Deny a request or revoke a grant": func(t *testing.T, follow func()) {
			follow()
			r.awaitRefusal(t, "alice")
			if state := r.showJSON(t, "alice", r.values["r-4xw6d"])["state"]; state != "denied" {
				t.Errorf("the request for root is %v", state)
			}
		},
	})
	r.followGuide(t, "audit/audit-log.md", guideChecks{
		"Reports and exports": func(t *testing.T, follow func()) {
			follow()
			for file, words := range map[string]string{"report.html": "db-admin", "events.csv": "INC-42 replica lag"} {
				if !strings.Contains(string(read(t, filepath.Join(r.home(t, "frank$"), file))), words) {
					t.Errorf("%s lacks %q", file, words)
				}
			}
		},
	})
	r.followGuide(t, "use/troubleshooting.md", guideChecks{
		"pim-ssh does not find your key": func(t *testing.T, follow func()) {
			r.As(t, "alice", "sh", "-ec", "ssh-add -D; rm -f $XDG_RUNTIME_DIR/pim-ssh/session").Want(t, 0)
			follow()
		},
		"No broker answered": func(t *testing.T, follow func()) {
			r.onBrokers(t, "stop", "b1", "b2", "b3")
			follow()
			r.onBrokers(t, "start", "b1", "b2", "b3")
			r.awaitBrokers(t)
		},
	})
	r.followBreakGlass(t)
	r.followBastion(t, debs)
	r.Heal(t, "desk")
	r.Heal(t, "db1")
}

// onBrokers runs `systemctl verb pim-brokerd` on several brokers at the same time, and waits until all are done.
func (r *guideReader) onBrokers(t *testing.T, verb string, brokers ...string) {
	t.Helper()
	for _, broker := range brokers {
		r.Exec(t, broker, "systemctl", verb, "--no-block", "pim-brokerd").Want(t, 0)
	}
	for _, broker := range brokers {
		r.Exec(t, broker, "systemctl", verb, "pim-brokerd").Want(t, 0)
	}
}

func (r *guideReader) awaitBrokers(t *testing.T) {
	t.Helper()
	wait.Within(t, "all brokers to answer", time.Minute, func() bool {
		return strings.Count(r.pim(t, "dave", "cluster", "status").Out, " yes ") == 3
	})
}

// plugInSticks simulates USB sticks on desk. It puts a new break-glass kit and two custodians' keys under /media,
// readable by everybody, where the guides expect them.
func (r *guideReader) plugInSticks(t *testing.T) {
	t.Helper()
	r.pim(t, "dave", "breakglass", "kit").Want(t, 0)
	r.Exec(t, "desk", "sh", "-ec", `mkdir -p /media/usb /media/usb2
		cp -r /home/dave/break-glass /home/mallory/c1 /media/usb; cp /home/mallory/c2 /media/usb2
		chmod -R a+rX /media`).Want(t, 0)
}

// followBreakGlass follows deploy/break-glass.md, and logs in while the host's agent is dead.
func (r *guideReader) followBreakGlass(t *testing.T) {
	t.Helper()
	r.plugInSticks(t)
	r.followGuide(t, "deploy/break-glass.md", guideChecks{
		"Get in now": func(t *testing.T, follow func()) {
			r.Kill(t, "db1")
			follow()
			r.Start(t, "db1")
			wait.Within(t, "db1 to report the session and its end", time.Minute, func() bool {
				sessions := r.pim(t, "frank", "audit", "grants", "--since", "1h").Out
				return strings.Contains(sessions, "(break-glass)") && !strings.Contains(sessions, "no end reported")
			})
		},
	})
}

// followBastion follows deploy/bastion.md. The machine web1 is the bastion, and each direct path is cut before the
// section that replaces it.
func (r *guideReader) followBastion(t *testing.T, debs map[string]string) {
	t.Helper()
	r.givePackages(t, debs, "web1")
	for _, machine := range []string{"desk", "db1"} {
		r.Exec(t, machine, "sed", "-i", "s/ web1$/& bastion/", "/etc/hosts").Want(t, 0)
	}
	r.Exec(t, "desk", "sed", "-i", "s/^web1,/bastion,&/", "/etc/ssh/ssh_known_hosts").Want(t, 0)
	grant := r.grant(t, "alice", "db-admin@db1", "1h", "bob")
	r.awaitLogin(t, "alice")
	r.CutTo(t, "desk", "db1")
	r.followGuide(t, "deploy/bastion.md", guideChecks{
		"Enrol the bastion": func(t *testing.T, follow func()) {
			follow()
			r.AwaitSSHD(t, "web1")
			r.awaitLogin(t, "alice")
		},
		"Require a grant for the jump": func(t *testing.T, follow func()) {
			role := readGuide(t, "deploy/bastion.md").policy
			r.edit = func(policy string) string { return strings.Replace(policy, "\nroles:\n", "\nroles:\n"+role, 1) }
			// Wait for the new policy, or sshd asks for jump's password.
			r.after["pim-ssh policy approve"] = func(t *testing.T) {
				r.awaitSuccess(t, "web1", "root", "sshd -T -C user=jump | grep -q '^trustedusercakeys /' && ! test -e /run/pim-ssh/sshd-reload-pending")
				r.AwaitSSHD(t, "web1")
			}
			follow()
			clear(r.after)
			r.follow(t, guideSection{commands: []guideCommand{ // use terminals, because carol must type a PIN
				{prompt: "alice$", line: "pim-ssh request root@bastion --why 'no permit'", shows: []string{"r-7k2mq…", "waiting"}},
				{prompt: "bob$", line: "pim-ssh approve r-7k2mq"},
				{prompt: "carol$", line: "pim-ssh approve r-7k2mq"},
			}})
			wait.Within(t, "the bastion to refuse a jump under a role without permit", time.Minute, func() bool {
				got := r.As(t, "alice", "ssh", "-J", "root@bastion", "postgres@db1", "true")
				return got.Code == 255 && strings.Contains(got.Err, "administratively prohibited")
			})
		},
		"Break-glass through the bastion": func(t *testing.T, follow func()) {
			r.plugInSticks(t)
			r.As(t, "mallory", "install", "-D", "-m", "600", "-t", "bg", "c1", "c2").Want(t, 0)
			follow()
		},
		tunnelSection: func(*testing.T, func()) {}, // TestCloudAgentsAreReportedAndSSHWorksThroughTunnels follows it, once for each tunnel
		"Reach the brokers": func(t *testing.T, follow func()) {
			for _, broker := range []string{"b1", "b2", "b3"} {
				r.CutTo(t, "desk", broker)
				r.CutTo(t, "db1", broker)
			}
			follow()
			// The session ends only if both the tunnel and the forwarder carry the cancellation.
			const tunnel = "PIM_SSH_BROKER=localhost:7443"
			session := r.Begin(t, "alice", "env", tunnel, "ssh", "-t", "postgres@db1", "echo logged in; exec cat")
			session.Expect(t, "logged in", time.Minute)
			r.As(t, "alice", "env", tunnel, "pim-ssh", "cancel", grant).Ended(t)
			session.Wait(t, time.Minute)
		},
	})
}

// editPolicyOf makes the reader's next policy edits write the policy that a page shows, with real keys instead of the
// examples.
func (r *guideReader) editPolicyOf(t *testing.T, page string) {
	t.Helper()
	user := regexp.MustCompile(`(?m)^  ([a-z]+): +\{keys: \["(ssh-ed25519 AAAA…)`)
	policy := readGuide(t, page).policy
	for _, m := range user.FindAllStringSubmatch(policy, -1) {
		policy = strings.Replace(policy, m[0], strings.Replace(m[0], m[2], r.publicKey(t, m[1]), 1), 1)
	}
	r.edit = func(string) string { return r.pastePrinted(policy) }
}

// TestManualSetupGuideWorksAsWritten sets up a deployment as earlier releases did.
func TestManualSetupGuideWorksAsWritten(t *testing.T) {
	parallel(t)
	debs := packages(t)
	r := newGuideReader(t, labtest.Up(t, "--bare", "--brokers", "3", "--hosts", "1"))
	r.givePackages(t, debs, guideMachines...)
	r.editPolicyOf(t, manualSetup)
	r.followGuide(t, manualSetup, guideChecks{"6. Enforce": r.wantEnforcing})
}

// wantEnforcing wraps a section of a guide. It checks that the section puts db1 in enforce mode, and that the
// break-glass kit lists db1.
func (r *guideReader) wantEnforcing(t *testing.T, follow func()) {
	t.Helper()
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
}

// awaitLogin waits until a user can log in as postgres on db1.
func (r *guideReader) awaitLogin(t *testing.T, user string) {
	t.Helper()
	wait.Within(t, user+"'s login as postgres", time.Minute, func() bool {
		return r.ssh(t, user, "postgres@db1", "whoami").Out == "postgres\n"
	})
}

// awaitRefusal waits until db1 refuses a user's login as postgres.
func (r *guideReader) awaitRefusal(t *testing.T, user string) {
	t.Helper()
	wait.Within(t, "db1 to refuse "+user+" as postgres", time.Minute, func() bool {
		return r.ssh(t, user, "postgres@db1", "true").Code == 255
	})
}

// wantRestartOfPostgres wraps a section of a guide, and checks that its commands really restarted postgresql on db1.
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

// typeAs runs a command on a terminal, where the user can enter a PIN, and returns its output.
func (r *guideReader) typeAs(t *testing.T, user, line string) string {
	t.Helper()
	got := r.run(t, guideCommand{prompt: user + "$", line: line})
	t.Logf("%s$ %s\n%s", user, line, got.Out)
	return got.Want(t, 0).Out
}
