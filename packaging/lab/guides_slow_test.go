//go:build lab && slow

package lab

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
)

// runbooks is a deployment like that of deploy/production.md, to which everything in the operators' guides happens.
type runbooks struct {
	*guideReader
	debs map[string]string
}

// TestRunbooks follows the runbooks, the backup guide and the operators' troubleshooting word for word. Before each
// section it creates the situation, and afterwards it checks the effect.
func TestRunbooks(t *testing.T) {
	parallelFirst(t)
	debs := packages(t)
	l := labtest.Up(t, "--bare", "--idle", "--brokers", "3", "--hosts", "1")
	for _, machine := range []string{"b1", "b2", "b3", "db1"} {
		l.Renew(t, machine, "--bare")
	}
	r := runbooks{newGuideReader(t, l), debs}
	r.install(t, debs)
	r.followGuide(t, "operate/runbooks.md", guideChecks{
		"The policy has expired": r.expired,
		"Change the policy":      r.change,
		"Joiner":                 r.joiner,
		"Leaver":                 r.leaver,
		"Lost laptop":            r.lostLaptop,
		"New CA key":             r.newCA,
		"Replace a broker":       r.replaceBroker,
		"A compromised broker":   r.compromisedBroker,
		"A compromised host":     r.compromisedHost,
		"Upgrade":                r.upgrade,
	})
	r.followGuide(t, "operate/backup.md", guideChecks{
		"Restore":                   r.restore,
		"Restore onto new machines": r.restoreOntoNew,
	})
	r.followGuide(t, "operate/troubleshooting.md", guideChecks{
		"A host is not ready": func(t *testing.T, follow func()) {
			r.Exec(t, "db1", "systemctl", "stop", "pim-hostd.socket", "pim-hostd").Want(t, 0)
			follow()
			r.awaitLogin(t, "alice")
		},
		"A broker is down":          r.whileStopped("b3"),
		"The cluster has no leader": r.whileStopped("b2", "b3"),
	})
}

// whileStopped stops brokers, and checks that the section brings them back.
func (r runbooks) whileStopped(brokers ...string) func(t *testing.T, follow func()) {
	return func(t *testing.T, follow func()) {
		r.onBrokers(t, "stop", brokers...)
		follow()
		r.awaitBrokers(t)
	}
}

// wantGrantWorks has a person ask for db-admin and log in.
func (r runbooks) wantGrantWorks(t *testing.T, person string) {
	t.Helper()
	r.grant(t, person, "db-admin@db1", "30m", "bob")
	r.awaitLogin(t, person)
}

// openSession starts a command under a person's grant, which runs until something ends it.
func (r runbooks) openSession(t *testing.T, person string) *labtest.Session {
	t.Helper()
	s := r.Begin(t, person, "ssh", "-t", "postgres@db1", "echo logged in; exec cat")
	s.Expect(t, "logged in", time.Minute)
	return s
}

// reinstall gives machines a disk without pim-ssh, and the files of its packages.
func (r runbooks) reinstall(t *testing.T, machines ...string) {
	t.Helper()
	for _, machine := range machines {
		r.Renew(t, machine, "--bare")
	}
	r.givePackages(t, r.debs, machines...)
}

func (r runbooks) expired(t *testing.T, follow func()) {
	hash := strings.TrimSpace(r.pim(t, "dave", "policy", "renew", "--expires", "15s", "--yes").Want(t, 0).Out)
	r.pim(t, "carol", "policy", "approve", hash, "--yes").Want(t, 0)
	r.awaitRefusal(t, "alice")
	r.ssh(t, "alice", "db1", "true").Want(t, 0)
	follow()
	r.wantGrantWorks(t, "alice")
}

func (r runbooks) change(t *testing.T, follow func()) {
	r.edit = func(policy string) string {
		head, roles, _ := strings.Cut(policy, "\nroles:")
		return head + "\nroles:" + strings.Replace(roles, "longest: 4h", "longest: 2h", 1)
	}
	follow()
	r.As(t, "dave", "grep", "-q", "# everything, on every host", "policy.yaml").Want(t, 0)
	r.pim(t, "alice", "request", "db-admin@db1", "--for", "3h", "--why", "too long", "--no-wait").Want(t, 2)
}

func (r runbooks) joiner(t *testing.T, follow func()) {
	follow()
	r.wantGrantWorks(t, "gwen")
}

func (r runbooks) leaver(t *testing.T, follow func()) {
	r.carry(t, "chain", "erin$")
	r.pim(t, "erin", "join", "chain", "--setup").Want(t, 0)
	r.wantGrantWorks(t, "erin")
	session := r.openSession(t, "erin")
	follow()
	session.Wait(t, time.Minute)
	r.ssh(t, "erin", "db1", "true").Want(t, 255)
	r.pim(t, "erin", "request", "db-admin@db1", "--why", "once more", "--no-wait").Refused(t)
}

// lostLaptop moves alice's key to mallory, and leaves alice an empty account.
func (r runbooks) lostLaptop(t *testing.T, follow func()) {
	r.give(t, "mallory$", "stolen", r.Get(t, "desk", "/home/alice/.ssh/id_ed25519"))
	thief := []string{"sh", "-c", thiefsSSH("-i stolen alice", "db1") + " true"}
	r.As(t, "mallory", thief...).Want(t, 0)
	r.As(t, "alice", "sh", "-ec", "ssh-add -D; rm -rf .ssh/* .config .local chain $XDG_RUNTIME_DIR/pim-ssh").Want(t, 0)
	follow()
	stolen := strings.Fields(r.As(t, "mallory", "ssh-keygen", "-y", "-f", "stolen").Want(t, 0).Out)[1]
	if strings.Contains(r.pim(t, "alice", "policy", "show").Want(t, 0).Out, stolen) {
		t.Error("the policy still lists the stolen key")
	}
	r.As(t, "mallory", thief...).Want(t, 255)
	r.wantGrantWorks(t, "alice")
}

func (r runbooks) newCA(t *testing.T, follow func()) {
	ca := func() string { return regexp.MustCompile(`ca: "([^"]+)"`).FindStringSubmatch(r.printed["b1"])[1] }
	old := ca()
	r.edit = r.pastePrinted
	follow()
	labtest.WaitFor(t, "db1 to trust the new key in place of the old", time.Minute, func() bool {
		trusted := r.Exec(t, "db1", "sh", "-c", `grep -v '^#' $(sshd -T -C user=postgres | sed -n 's/^trustedusercakeys //p')`).Out
		return strings.Contains(trusted, ca()) && !strings.Contains(trusted, old)
	})
	r.awaitLogin(t, "alice")
}

func (r runbooks) replaceBroker(t *testing.T, follow func()) {
	r.reinstall(t, "b3")
	follow()
	r.Kill(t, "b1") // now nothing is decided without b3
	labtest.WaitFor(t, "b2 and b3 to decide", time.Minute, func() bool {
		return r.pim(t, "gwen", "request", "db-admin@db1", "--why", "without b1", "--no-wait").Code == 0
	})
	r.Start(t, "b1")
	r.awaitBrokers(t)
}

func (r runbooks) compromisedBroker(t *testing.T, follow func()) {
	r.Cut(t, "b3")
	r.edit = func(policy string) string {
		return regexp.MustCompile(`(?m)^  b3: .*\n`).ReplaceAllString(policy, "")
	}
	follow()
	if policy := r.pim(t, "alice", "policy", "show").Want(t, 0).Out; strings.Contains(policy, "b3:7443") {
		t.Errorf("alice still accepts b3:\n%s", policy)
	}

	r.reinstall(t, "b3")
	r.edit = func(policy string) string {
		return strings.Replace(policy, "\nbrokers:\n", "\nbrokers:\n  "+r.printed["b3"]+"\n", 1)
	}
	replace := readGuide(t, "operate/runbooks.md").section(t, "Replace a broker")
	r.follow(t, guideSection{commands: replace.commands[1:]})
	labtest.WaitFor(t, "three verified audit logs", time.Minute, func() bool {
		return strings.Count(r.pim(t, "frank", "audit", "verify").Out, ": verified: ") == 3
	})
}

func (r runbooks) compromisedHost(t *testing.T, follow func()) {
	r.reinstall(t, "db1")
	r.Exec(t, "db1", "sh", "-ec", "cd /etc/ssh; rm ssh_host_*; ssh-keygen -q -t ed25519 -N '' -f ssh_host_ed25519_key; systemctl restart ssh").Want(t, 0)
	r.Exec(t, "desk", "rm", "/etc/ssh/ssh_known_hosts").Want(t, 0)
	follow()
	r.wantGrantWorks(t, "alice")
	key := strings.Fields(string(r.Get(t, "db1", "/etc/ssh/ssh_host_ed25519_key.pub")))[1]
	r.As(t, "dave", "grep", "-rqF", key, "break-glass").Want(t, 0)
}

func (r runbooks) restore(t *testing.T, follow func()) {
	session := r.openSession(t, "alice")
	for _, broker := range []string{"b1", "b2"} {
		r.Exec(t, broker, "sh", "-ec", "systemctl stop pim-brokerd; rm "+brokerDir+"events.db").Want(t, 0)
	}
	follow()
	session.Wait(t, time.Minute)
	r.wantGrantWorks(t, "alice")
}

func (r runbooks) restoreOntoNew(t *testing.T, follow func()) {
	session := r.openSession(t, "alice")
	r.reinstall(t, "b1", "b2", "b3")
	r.edit = r.pastePrinted
	follow()
	session.Wait(t, time.Minute)
	r.wantGrantWorks(t, "alice")
}

// upgrade installs the same programs under a later version, so that apt and the packages' scripts do an upgrade.
func (r runbooks) upgrade(t *testing.T, follow func()) {
	later := map[string]string{}
	for name, file := range r.debs {
		tree := filepath.Join(t.TempDir(), name)
		tool(t, "dpkg-deb", "--raw-extract", file, tree)
		tool(t, "sed", "-i", "s/^Version: .*/&+1/", filepath.Join(tree, "DEBIAN/control"))
		later[name] = filepath.Join(t.TempDir(), filepath.Base(file))
		tool(t, "dpkg-deb", "--build", "-Znone", tree, later[name])
	}
	r.givePackages(t, later, guideMachines...)
	daemons := map[string]string{"b1": "pim-brokerd", "b2": "pim-brokerd", "b3": "pim-brokerd", "db1": "pim-hostd"}
	pid := func(machine string) string {
		return r.Exec(t, machine, "systemctl", "show", "--property=MainPID", daemons[machine]).Want(t, 0).Out
	}
	before := map[string]string{}
	for machine := range daemons {
		before[machine] = pid(machine)
	}
	session := r.openSession(t, "alice")
	follow()
	for machine, daemon := range daemons {
		if pid(machine) == before[machine] {
			t.Errorf("%s on %s was not restarted", daemon, machine)
		}
	}
	session.Type(t, "still here")
	session.Expect(t, "still here\r\nstill here", time.Minute)
	r.wantGrantWorks(t, "alice")
}

// guideMachines are the machines of deploy/production.md.
var guideMachines = []string{"b1", "b2", "b3", "db1", "desk"}

// TestGuides follows the guides for deploying, using and auditing word for word, starting from bare machines.
// TestRunbooks follows those for operators.
func TestGuides(t *testing.T) {
	parallel(t)
	debs := packages(t)
	r := newGuideReader(t, labtest.Up(t, "--bare", "--brokers", "3", "--hosts", "2"))
	r.givePackages(t, debs, guideMachines...)
	r.plugInSecurityKeys(t)
	const production = "deploy/production.md"
	r.followGuide(t, production, guideChecks{
		"6. Add stewards and users": func(t *testing.T, follow func()) {
			follow()
			r.addOtherUsers(t, readGuide(t, production).section(t, "6. Add stewards and users"))
		},
		"7. Write the roles": func(t *testing.T, follow func()) {
			replaced := regexp.MustCompile(`(?m)^(stewards|operators|operator_second_factor|auditors|roles):.*\n( .*\n)*`)
			r.edit = func(policy string) string {
				return replaced.ReplaceAllString(policy, "") + readGuide(t, production).policy
			}
			follow()
		},
		"9. Enforce": r.wantEnforcing,
		"12. Turn on admin roles": func(t *testing.T, follow func()) {
			r.followDailyGuides(t, debs) // their examples have permanent admins
			follow()
			r.wantAdminsAreRestricted(t)
		},
	})
}

// addOtherUsers repeats the commands that added carol.
func (r *guideReader) addOtherUsers(t *testing.T, forCarol guideSection) {
	t.Helper()
	for _, user := range []string{"frank", "alice", "erin", "bob"} {
		var s guideSection
		for _, c := range forCarol.commands {
			if user != "frank" {
				c.line = strings.TrimSuffix(c.line, " --steward --security-key")
			}
			c.prompt, c.line = strings.Replace(c.prompt, "carol", user, 1), strings.Replace(c.line, "carol", user, 1)
			c.shows = strings.Split(strings.ReplaceAll(strings.Join(c.shows, "\n"), "carol", user), "\n")
			s.commands = append(s.commands, c)
		}
		r.follow(t, s)
	}
}

// wantAdminsAreRestricted checks the effects of the last step of deploy/production.md.
func (r *guideReader) wantAdminsAreRestricted(t *testing.T) {
	t.Helper()
	r.pim(t, "frank", "audit", "verify").Refused(t)
}

// followDailyGuides follows the guides for using and auditing a deployment, for break-glass and for a bastion.
func (r *guideReader) followDailyGuides(t *testing.T, debs map[string]string) {
	t.Helper()
	r.pim(t, "alice", "cancel", r.values["r-7k2mq"]).Want(t, 0)
	// These guides also have users who join with the signed policy file, and sign with whatever is in their ssh-agent.
	r.pim(t, "dave", "policy", "chain", "--out", "chain").Want(t, 0)
	r.carry(t, "chain", "alice$")
	r.pim(t, "alice", "account", "join", "chain").Want(t, 0)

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

// onBrokers starts or stops brokers, all at the same time.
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
	labtest.WaitFor(t, "all brokers to answer", time.Minute, func() bool {
		return strings.Count(r.pim(t, "dave", "cluster", "status").Out, " yes ") == 3
	})
}

// plugInSticks puts a new kit and two custodians' keys where the guides expect them. As on a USB stick, everyone can
// read them.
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
			labtest.WaitFor(t, "db1 to report the session and its end", time.Minute, func() bool {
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
			r.revised = func(t *testing.T) { // until then, sshd asks for jump's password
				r.awaitSuccess(t, "web1", "root", "sshd -T -C user=jump | grep -q '^trustedusercakeys /' && ! test -e /run/pim-ssh/sshd-reload-pending")
				r.AwaitSSHD(t, "web1")
			}
			follow()
			r.revised = nil
			r.follow(t, guideSection{commands: []guideCommand{ // on terminals, because carol types a PIN
				{prompt: "alice$", line: "pim-ssh request root@bastion --why 'no permit'", shows: []string{"r-7k2mq…", "waiting"}},
				{prompt: "bob$", line: "pim-ssh approve r-7k2mq"},
				{prompt: "carol$", line: "pim-ssh approve r-7k2mq"},
			}})
			labtest.WaitFor(t, "the bastion to refuse a jump under a role without permit", time.Minute, func() bool {
				got := r.As(t, "alice", "ssh", "-J", "root@bastion", "postgres@db1", "true")
				return got.Code == 255 && strings.Contains(got.Err, "administratively prohibited")
			})
		},
		"Break-glass through the bastion": func(t *testing.T, follow func()) {
			r.plugInSticks(t)
			r.As(t, "mallory", "install", "-D", "-m", "600", "-t", "bg", "c1", "c2").Want(t, 0)
			follow()
		},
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
			r.As(t, "alice", "env", tunnel, "pim-ssh", "cancel", grant).Want(t, 0)
			session.Wait(t, time.Minute)
		},
	})
}

// editPolicyOf makes the reader's editor write the policy that a page prints, with the real keys.
func (r *guideReader) editPolicyOf(t *testing.T, page string) {
	t.Helper()
	person := regexp.MustCompile(`(?m)^  ([a-z]+): +\{keys: \["(ssh-ed25519 AAAA…)`)
	policy := readGuide(t, page).policy
	for _, m := range person.FindAllStringSubmatch(policy, -1) {
		policy = strings.Replace(policy, m[0], strings.Replace(m[0], m[2], r.publicKey(t, m[1]), 1), 1)
	}
	r.edit = func(string) string { return r.pastePrinted(policy) }
}

// install sets up the deployment of deploy/production.md as earlier releases did, and without MFA.
func (r *guideReader) install(t *testing.T, debs map[string]string) {
	t.Helper()
	r.givePackages(t, debs, guideMachines...)
	r.editPolicyOf(t, manualSetup)
	r.followGuide(t, manualSetup, guideChecks{
		"5. Enrol the host": func(t *testing.T, follow func()) {
			follow()
			r.As(t, "dave", "rm", "db1.token").Want(t, 0)
			r.Exec(t, "db1", "rm", "db1.token").Want(t, 0)
		},
		"6. Enforce": r.wantEnforcing,
	})
}

// wantEnforcing checks that db1 begins to enforce, and that the kit has it.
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
