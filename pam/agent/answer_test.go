//go:build root

package agent

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

func newContext(t testing.TB) (context.Context, context.CancelFunc) {
	return context.WithCancel(context.WithoutCancel(t.Context()))
}

func sudoAccount(user string) *wire.Account {
	return &wire.Account{Service: "sudo", User: user, RUser: user}
}

func sudoOpen(user, as string) *wire.Open { return &wire.Open{Service: "sudo", User: as, RUser: user} }

// A host gets a grant, and then sudo asks as it does on a real host: account, then open_session, from one process that
// is root by setuid.
func TestSudoNeedsALiveGrant(t *testing.T) {
	t.Parallel()
	for sentence, c := range map[string]struct {
		ask    func(d *brokertest.Deployment) broker.Dossier // nil: no grant at all
		real   int
		user   string
		as     string
		before func(m *machine) // before the agent starts
		then   func(s *serving) // once the grant has settled
		why    string           // in the journal and before the person; "" means allowed
		unsaid bool             // allowed without starting a session
	}{
		"alice, inside her window": {ask: hosttest.DBAdminGrant("alice", "db1"), real: hosttest.AliceUID, user: "alice",
			as: "postgres"},
		"alice, as root by the other rule": {ask: hosttest.DBAdminGrant("alice", "db1"), real: hosttest.AliceUID, user: "alice",
			as: "root"},
		"alice, without a grant": {real: hosttest.AliceUID, user: "alice", as: "root",
			why: "has no active grant"},
		"erin, while only alice has a grant": {ask: hosttest.DBAdminGrant("alice", "db1"), real: hosttest.ErinUID, user: "erin",
			as: "postgres", why: "has no active grant"},
		"erin, who says she is alice": {ask: hosttest.DBAdminGrant("alice", "db1"), real: hosttest.ErinUID, user: "alice",
			as: "postgres", why: "real uid is 61002"},
		"somebody unknown": {ask: hosttest.DBAdminGrant("alice", "db1"), real: 4711, user: "mallory",
			as: "postgres", why: "unknown account"},
		"a name that is a number": {ask: hosttest.DBAdminGrant("alice", "db1"), real: hosttest.AliceUID, user: "61001",
			as: "postgres", why: "account"},
		"a name with a uid sign": {ask: hosttest.DBAdminGrant("alice", "db1"), real: hosttest.AliceUID, user: "#61001",
			as: "postgres", why: "account"},
		"a name in upper case": {ask: hosttest.DBAdminGrant("alice", "db1"), real: hosttest.AliceUID, user: "ALICE",
			as: "postgres", why: "account"},
		"a name with a newline": {ask: hosttest.DBAdminGrant("alice", "db1"), real: hosttest.AliceUID, user: "alice\nroot",
			as: "postgres", why: "account"},
		"an empty name": {ask: hosttest.DBAdminGrant("alice", "db1"), real: hosttest.AliceUID, user: "",
			as: "postgres", why: "account"},
		"an alias of uid 0": {ask: hosttest.DBAdminGrant("alice", "db1"), real: 0, user: "toor", as: "postgres",
			why: "uid 0"},
		"a grant for another host": {ask: hosttest.DBAdminGrant("alice", "db2"), real: hosttest.AliceUID, user: "alice",
			as: "postgres", why: "has no active grant"},
		"a role whose labels do not reach this host": {ask: webDeployGrant, real: hosttest.AliceUID, user: "alice",
			as:  "postgres",
			why: "has no active grant"},
		"a grant with logins but no sudo": {ask: loginOnlyGrant, real: hosttest.AliceUID, user: "alice", as: "postgres",
			why: "has no active grant"},
		"a request nobody approved": {ask: func(d *brokertest.Deployment) broker.Dossier {
			return d.Dossier("alice", "db-admin", "db1", 600, d.Keys["alice"])
		}, real: hosttest.AliceUID, user: "alice", as: "postgres", why: "has no active grant"},
		"a window that has not begun": {ask: laterGrant, real: hosttest.AliceUID, user: "alice", as: "postgres",
			why: "starts at"},
		"a window that is over": {ask: hosttest.DBAdminGrant("alice", "db1"), real: hosttest.AliceUID, user: "alice", as: "postgres",
			then: func(s *serving) { s.m.Clock.Pass(601 * time.Second) }, why: "db-admin@db1"},
		"over by the boottime clock alone": {ask: hosttest.DBAdminGrant("alice", "db1"), real: hosttest.AliceUID, user: "alice",
			as:   "postgres",
			then: func(s *serving) { s.m.Clock.Set(0, 601*time.Second) }, why: "db-admin@db1"},
		"a clock set back an hour": {ask: hosttest.DBAdminGrant("alice", "db1"), real: hosttest.AliceUID, user: "alice", as: "postgres",
			then: func(s *serving) { s.m.Clock.Set(-time.Hour, 0) }, why: "clock is earlier"},
		"a broker silent under strict": {ask: hosttest.StrictGrant, real: hosttest.AliceUID, user: "alice", as: "postgres",
			why: "has not reached a broker"},
		"an expired policy": {ask: hosttest.DBAdminGrant("alice", "db1"), real: hosttest.AliceUID, user: "alice", as: "postgres",
			then: func(s *serving) { s.expirePolicy() }, why: "the policy expired"},
		"a unit that cannot be made": {ask: hosttest.DBAdminGrant("alice", "db1"), real: hosttest.AliceUID, user: "alice",
			as:     "postgres",
			before: func(m *machine) { m.Units.OpenError = fmt.Errorf("no systemd") }, why: "still setting up the grant"},
		"an account that no rule runs as": {ask: hosttest.DBAdminGrant("alice", "db1"), real: hosttest.AliceUID, user: "alice",
			as:  "mallory",
			why: "allows running commands as"},
		"an exempt service account": {ask: hosttest.DBAdminGrant("alice", "db1"), real: 61020, user: "backup", as: "root",
			unsaid: true},
	} {
		t.Run(sentence, func(t *testing.T) {
			d := brokertest.New(t, hosttest.AddRoles)
			m := newMachine(t, d)
			m.Enforce()
			if c.before != nil {
				c.before(m)
			}
			var stem broker.Stem
			if c.ask != nil {
				stem = m.StoreGrant(c.ask(d))
			}
			s := m.serve()
			s.settle()
			if c.then != nil {
				c.then(s)
			}
			sudo := hosttest.NewCaller(t, c.real, 0)
			inside := func() bool { return strings.Contains(sudo.Cgroups(), stem.Unit()+"/s-") }
			got := sudo.Ask(s.pam, sudoAccount(c.user))
			if started := got.Allow && !c.unsaid; inside() != started || (got.Session != "") != started {
				t.Errorf("account: %+v, in the unit %v", got, inside())
			}
			if got.Allow {
				got = sudo.Ask(s.pam, sudoOpen(c.user, c.as))
			}
			if got.Allow != (c.why == "") || (got.Allow && inside() == c.unsaid) {
				t.Errorf("allowed %v, in the unit %v, text %q\n%s", got.Allow, inside(), got.Text, m.Log)
			}
			if !strings.Contains(got.Text, c.why) || !strings.Contains(m.Log.String(), c.why) {
				t.Errorf("text %q and journal, want both to say %q\n%s", got.Text, c.why, m.Log)
			}
		})
	}
}

func TestLoggedSudoRunIsNotAttributedToFutureGrant(t *testing.T) {
	d := brokertest.New(t, hosttest.AddRoles)
	m := newMachine(t, d)
	m.StoreGrant(laterGrant(d)) // it ends first
	want := m.StoreGrant(d.Dossier("alice", "db-admin", "db1", 4*3600, d.Keys["alice"], "bob"))
	s := m.serve()
	s.settle()
	if got, _ := s.SudoGrantOf("alice", s.Snapshot().Now()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func webDeployGrant(d *brokertest.Deployment) broker.Dossier {
	return d.Dossier("alice", "web-deploy", "db1", 600, d.Keys["alice"])
}

func loginOnlyGrant(d *brokertest.Deployment) broker.Dossier {
	return d.Dossier("alice", "db-login", "db1", 600, d.Keys["alice"], "bob")
}

func laterGrant(deployment *brokertest.Deployment) broker.Dossier {
	d := broker.Dossier{Request: deployment.SignRequest("alice", "db-admin", "db1", 600, deployment.Keys["alice"],
		func(r *statement.Request) {
			r.At = brokertest.Now() + 300
		})}
	d.Decisions = []statement.Proof{deployment.Approve("bob", d.Request, nil)}
	return d
}

// expirePolicy publishes a revision that expires in five seconds, and advances the clock past that.
func (s *serving) expirePolicy() {
	s.m.T.Helper()
	next := hosttest.NextRevision(s.m.Deployment, func(doc *policy.Document) { doc.Expires = s.clock.Now() + 5 })
	if err := s.takePolicy(next.Proofs()[1]); err != nil || s.ledger.Chain().Ref() != next.Ref() {
		s.m.T.Fatalf("the host did not accept the expiring revision: %v\n%s", err, s.m.Log)
	}
	s.m.Clock.Pass(6 * time.Second)
}

// One certificate is right; each of the others has opened some system somewhere. Both ways in are tested: sshd's
// principals command, and open_session with the whole certificate.
func TestLoginAcceptsOnlyCertificateMatchingGrant(t *testing.T) {
	deployment := brokertest.New(t, hosttest.AddRoles)
	m := newMachine(t, deployment)
	m.Enforce()
	key := brokertest.Key(t)
	second := brokertest.Key(t)
	d := deployment.Dossier("alice", "db-admin", "db1", 600, key, "bob")
	foreign := deployment.Dossier("alice", "db-admin", "db2", 600, key, "bob")
	ended := deployment.Dossier("alice", "db-admin", "db1", 600, key, "bob")
	waiting := laterGrant(deployment)
	for _, d := range []broker.Dossier{d, foreign, waiting} {
		m.StoreGrant(d)
	}
	ended.Ended = &broker.Ended{How: broker.EndedByRevoke, At: brokertest.Now()}
	m.StoreGrant(ended)
	ended.Ended = nil
	s := m.serve()
	s.settle()

	honest := func(d broker.Dossier) *ssh.Certificate { return deployment.Certificate(d, key, nil) }
	edited := func(edit func(*ssh.Certificate)) *ssh.Certificate { return deployment.Certificate(d, key, edit) }
	otherCA := func() *ssh.Certificate {
		c := honest(d)
		if err := c.SignCert(rand.Reader, brokertest.Key(t)); err != nil {
			t.Fatal(err)
		}
		return c
	}
	for sentence, c := range map[string]struct {
		account string
		cert    *ssh.Certificate
		allow   bool
	}{
		"the grant's own":                      {"postgres", honest(d), true},
		"for an account it does not log in to": {"root", honest(d), false},
		"for the holder's own account":         {"alice", honest(d), false},
		"for a uid alias of the account":       {"postgres2", honest(d), false},
		"for an account with a newline":        {"postgres\nroot", honest(d), false},
		"for another key of alice":             {"postgres", deployment.Certificate(d, second, nil), false},
		"signed by a foreign CA":               {"postgres", otherCA(), false},
		"principal root": {"root",
			edited(func(c *ssh.Certificate) { c.ValidPrincipals = []string{"root"} }), false},
		"principal postgres": {"postgres",
			edited(func(c *ssh.Certificate) { c.ValidPrincipals = []string{"postgres"} }), false},
		"a second principal": {"postgres",
			edited(func(c *ssh.Certificate) { c.ValidPrincipals = append(c.ValidPrincipals, "root") }), false},
		"no principal": {"postgres", edited(func(c *ssh.Certificate) { c.ValidPrincipals = nil }),
			false},
		"a grant nobody made": {"postgres",
			edited(func(c *ssh.Certificate) { c.ValidPrincipals = []string{"pim-g-" + strings.Repeat("a", 26)} }),
			false},
		"a host certificate": {"postgres",
			edited(func(c *ssh.Certificate) { c.CertType = ssh.HostCert }), false},
		"port forwarding added": {"postgres",
			edited(func(c *ssh.Certificate) { c.Extensions["permit-port-forwarding"] = "" }), false},
		"a forced command added": {"postgres",
			edited(func(c *ssh.Certificate) { c.CriticalOptions = map[string]string{"force-command": "/bin/sh"} }),
			false},
		"an hour longer": {"postgres", edited(func(c *ssh.Certificate) { c.ValidBefore += 3600 }),
			false},
		"for ever": {"postgres",
			edited(func(c *ssh.Certificate) { c.ValidBefore = ssh.CertTimeInfinity }), false},
		"from the beginning of time": {"postgres", edited(func(c *ssh.Certificate) { c.ValidAfter = 0 }),
			false},
		"another host's grant": {"postgres", honest(foreign), false},
		"a revoked grant":      {"postgres", honest(ended), false},
		"a grant that has not begun": {"postgres", deployment.Certificate(waiting, deployment.Keys["alice"], nil),
			false},
	} {
		t.Run(sentence, func(t *testing.T) {
			line := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(c.cert)))
			kind, blob, _ := strings.Cut(line, " ")
			ca := base64.StdEncoding.EncodeToString(c.cert.SignatureKey.Marshal())
			helper := hosttest.NewCaller(t, hosttest.HelperUID, hosttest.HelperUID)
			allowSocket(t, s.principals)
			got := helper.Ask(s.principals, &wire.Principals{Account: c.account, KeyType: kind, Certificate: blob,
				CA: ca})
			if got.Allow != c.allow || (got.Principal != "") != c.allow {
				t.Errorf("principals: %+v\n%s", got, m.Log)
			}
			sshd := hosttest.NewCaller(t, 0, 0)
			got = sshd.Ask(s.pam, &wire.Open{Service: "sshd", User: c.account, AuthInfo: "publickey " + line + "\n"})
			if got.Allow != c.allow || strings.Contains(sshd.Cgroups(), "pim-g-") != c.allow {
				t.Errorf("open: %+v in %s\n%s", got, sshd.Cgroups(), m.Log)
			}
		})
	}
}

// allowSocket makes a socket accessible to all users, so that the uid of pim-principals can connect. On a real host,
// its group gives it access.
func allowSocket(t *testing.T, path string) {
	t.Helper()
	if err := os.Chmod(path, 0o666); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path[:strings.LastIndex(path, "/")], 0o755); err != nil {
		t.Fatal(err)
	}
}

func TestLoginThatNeedsAGrantMustPresentExactlyOneCertificate(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	m.Enforce()
	key := brokertest.Key(t)
	d := deployment.Dossier("alice", "db-admin", "db1", 600, key, "bob")
	m.StoreGrant(d)
	s := m.serve()
	s.settle()
	cert := "publickey " + strings.TrimSpace(string(ssh.MarshalAuthorizedKey(deployment.Certificate(d, key, nil))))
	plain := "publickey " + strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key.PublicKey())))
	for sentence, info := range map[string]string{
		"nothing":                     "",
		"a password":                  "password",
		"a plain key":                 plain,
		"a certificate and a key":     cert + "\n" + plain,
		"two certificates":            cert + "\n" + cert,
		"hostbased":                   "hostbased " + cert[len("publickey "):],
		"a certificate cut short":     cert[:len(cert)-8],
		"a certificate and words":     cert + " restrict",
		"a certificate twice as long": cert + strings.Repeat("A", 9000),
	} {
		t.Run(sentence, func(t *testing.T) {
			sshd := hosttest.NewCaller(t, 0, 0)
			if got := sshd.Ask(s.pam, &wire.Open{Service: "sshd", User: "postgres", AuthInfo: info}); got.Allow {
				t.Errorf("let in: %+v", got)
			}
		})
	}
}

func TestEachAgentSocketAcceptsOnlyItsOwnCallersAndQueryTypes(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	m.Enforce()
	key := brokertest.Key(t)
	d := deployment.Dossier("alice", "db-admin", "db1", 600, key, "bob")
	m.StoreGrant(d)
	s := m.serve()
	s.settle()
	allowSocket(t, s.pam) // the mode is one lock; the agent's own look at its peer is the other
	allowSocket(t, s.principals)
	cert := deployment.Certificate(d, key, nil)
	blob := base64.StdEncoding.EncodeToString(cert.Marshal())
	certificate := &wire.Principals{Account: "postgres", KeyType: cert.Type(), Certificate: blob,
		CA: base64.StdEncoding.EncodeToString(deployment.CA.PublicKey().Marshal())}
	for sentence, c := range map[string]struct {
		real, effective int
		socket          string
		q               wire.Question
		allow           bool
	}{
		"sudo of alice on PAM's":                  {hosttest.AliceUID, 0, s.pam, sudoAccount("alice"), true},
		"alice herself on PAM's":                  {hosttest.AliceUID, hosttest.AliceUID, s.pam, sudoAccount("alice"), false},
		"the helper on PAM's":                     {hosttest.HelperUID, hosttest.HelperUID, s.pam, sudoAccount("alice"), false},
		"sudo of alice on the helper's":           {hosttest.AliceUID, 0, s.principals, sudoAccount("alice"), false},
		"the helper on its own":                   {hosttest.HelperUID, hosttest.HelperUID, s.principals, certificate, true},
		"alice on the helper's":                   {hosttest.AliceUID, hosttest.AliceUID, s.principals, certificate, false},
		"a certificate question by root on PAM's": {0, 0, s.pam, certificate, false},
		"a login question by root on the helper's": {0, 0, s.principals,
			&wire.Account{Service: "sshd", User: "postgres"}, false},
		"a helper that names another CA": {hosttest.HelperUID, hosttest.HelperUID, s.principals,
			&wire.Principals{Account: "postgres", KeyType: cert.Type(), Certificate: blob, CA: "AAAA"}, false},
		"a helper that names another type": {hosttest.HelperUID, hosttest.HelperUID, s.principals,
			&wire.Principals{Account: "postgres", KeyType: "ssh-ed25519", Certificate: blob, CA: certificate.CA},
			false},
		"su into a governed account": {hosttest.AliceUID, 0, s.pam,
			&wire.Account{Service: "su", User: "postgres", RUser: "alice"}, false},
		"login into a governed account": {0, 0, s.pam, &wire.Account{Service: "login", User: "postgres"},
			false},
		"sshd into a governed account with a grant": {0, 0, s.pam, &wire.Account{Service: "sshd", User: "postgres"},
			true},
		"sshd into one without":                 {0, 0, s.pam, &wire.Account{Service: "sshd", User: "root"}, false},
		"sudo that never asked for its account": {4711, 0, s.pam, sudoOpen("alice", "postgres"), false},
		"su that opens a session": {hosttest.AliceUID, 0, s.pam,
			&wire.Open{Service: "su", User: "postgres", RUser: "alice"}, false},
	} {
		t.Run(sentence, func(t *testing.T) {
			if got := hosttest.NewCaller(t, c.real, c.effective).Ask(c.socket, c.q); got.Allow != c.allow {
				t.Errorf("%+v\n%s", got, m.Log)
			}
		})
	}
}

// A refusal at the console names the one way in that is left.
func TestRefusedConsoleLoginSuggestsBreakGlass(t *testing.T) {
	d := brokertest.New(t, nil)
	d.AdoptPolicy(d.SignPolicy(d.NextPolicy(func(doc *policy.Document) {
		doc.V = 4
		doc.Breakglass = d.Custodians(3600)
		doc.Console = policy.ConsoleRefuses
	}), "dave"))
	m := newMachine(t, d)
	m.Enforce()
	s := m.serve()
	s.settle()
	got := hosttest.NewCaller(t, 0, 0).Ask(s.pam, &wire.Account{Service: "login", User: "root"})
	if got.Allow || !strings.Contains(got.Text, "console; try: break-glass, with the custodians' keys: ssh breakglass@db1") {
		t.Errorf("%+v", got)
	}
}

func TestObservingHostOnlyLogsRefusals(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	m.StoreGrant(deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
	s := m.serve()
	s.settle()
	for _, user := range []string{"alice", "erin"} {
		sudo := hosttest.NewCaller(t, int(hosttest.Accounts[statement.Account(user)]), 0)
		if got := sudo.Ask(s.pam, sudoAccount(user)); !got.Allow {
			t.Errorf("%s: account: %+v", user, got)
		}
		if got := sudo.Ask(s.pam, sudoOpen(user, "postgres")); !got.Allow ||
			strings.Contains(sudo.Cgroups(), "pim-g-") {
			t.Errorf("%s: open: %+v in %s", user, got, sudo.Cgroups())
		}
	}
	if n := strings.Count(m.Log.String(), "would refuse"); n != 2 {
		t.Errorf("%d of 2 refusals of erin's were said\n%s", n, m.Log)
	}
	// a grant-only account's login, and one that enforcing leaves alone
	for _, user := range []string{"root", "mallory"} {
		if got := hosttest.NewCaller(t, 0, 0).Ask(s.pam, &wire.Account{Service: "sshd", User: user}); !got.Allow {
			t.Errorf("%s's login: %+v", user, got)
		}
	}
	if log := m.Log.String(); strings.Count(log, "would refuse") != 3 || strings.Contains(log, "mallory") {
		t.Errorf("want one more refusal, root's login\n%s", log)
	}
	allowSocket(t, s.principals)
	if got := hosttest.NewCaller(t, hosttest.HelperUID, hosttest.HelperUID).Ask(s.principals, &wire.Principals{Account: "postgres"}); got.Allow {
		t.Error("an observing host gave a principal away")
	}
}

func TestRefusalSuggestsRequestCommandToRun(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	m.Enforce()
	s := m.serve()
	for sentence, c := range map[string]struct {
		real int
		q    wire.Question
		hint string
	}{
		"alice's sudo": {hosttest.AliceUID, sudoAccount("alice"), "pim-ssh request db-admin@db1"},
		"a login as postgres": {0, &wire.Account{Service: "sshd", User: "postgres"},
			"pim-ssh request db-admin@db1"},
		"a login as root":           {0, &wire.Account{Service: "sshd", User: "root"}, "pim-ssh request root@db1"},
		"sudo of nobody we know of": {61020 - 21, sudoAccount("nobody"), "pim-ssh"},
	} {
		t.Run(sentence, func(t *testing.T) {
			if got := hosttest.NewCaller(t, c.real, 0).Ask(s.pam, c.q); got.Allow || !strings.Contains(got.Text, c.hint) {
				t.Errorf("%+v, want a hint %q", got, c.hint)
			}
		})
	}
}

// Linux before 6.13 shows real uids only in /proc; both ways must agree about a setuid program.
func TestProcAndPidfdAgreeOnRealUIDOfSetuidProgram(t *testing.T) {
	for _, uid := range []int{0, hosttest.AliceUID} {
		sudo := hosttest.NewCaller(t, uid, 0)
		got, err := system.RealUID(sudo.Cmd.Process.Pid)
		if err != nil || int(got) != uid {
			t.Errorf("/proc says %d (%v), want %d", got, err, uid)
		}
		fd, err := unix.PidfdOpen(sudo.Cmd.Process.Pid, 0)
		if err != nil {
			t.Fatal(err)
		}
		p := &system.Peer{PID: sudo.Cmd.Process.Pid, Pidfd: fd}
		if err := p.ReadRealUID(); err != nil || int(p.RealUID) != uid {
			t.Errorf("the pidfd says %d (%v), want %d", p.RealUID, err, uid)
		}
		p.Close()
	}
}
