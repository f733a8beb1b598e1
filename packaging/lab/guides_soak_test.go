//go:build lab && soak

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
	t.Parallel()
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
		"Back up":                   r.backUp,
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
	// What she sends to dave does not exist yet.
	r.Exec(t, "desk", "sh", "-ec", "chmod go+x /home/alice /home/alice/.ssh; ln -s /home/alice/.ssh/id_ed25519.pub /home/dave/alice.pub").Want(t, 0)
	follow()
	r.As(t, "mallory", thief...).Want(t, 255)
	r.wantGrantWorks(t, "alice")
}

func (r runbooks) newCA(t *testing.T, follow func()) {
	ca := func() string { return regexp.MustCompile(`ca: "([^"]+)"`).FindStringSubmatch(r.printed["b1"])[1] }
	old := ca()
	r.edit = r.pastePrinted
	follow()
	labtest.WaitFor(t, "db1 to trust the new key in place of the old", time.Minute, func() bool {
		trusted := r.Exec(t, "db1", "sh", "-c", `cat $(sshd -T -C user=postgres | sed -n 's/^trustedusercakeys //p')`).Out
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

// backUp installs age-keygen from the module that pim-ssh encrypts with: the lab's machines cannot reach Debian.
func (r runbooks) backUp(t *testing.T, follow func()) {
	program := filepath.Join(t.TempDir(), "age-keygen")
	tool(t, "env", "CGO_ENABLED=0", "go", "build", "-o", program, "filippo.io/age/cmd/age-keygen")
	r.Put(t, "desk", "/usr/bin/age-keygen", 0o755, read(t, program))
	follow()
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
