//go:build lab

package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/forger"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

type forgerSigner = ssh.Signer

// attackedHost is a host under attack, with an open root shell and its journal.
type attackedHost struct {
	*attack
	host       string
	brokerLink brokerConnection
	shell      *labtest.Session
	commands   int
	journal    string // the part of the journal that has been read so far
}

// open starts a root shell on a host, and begins to read its journal.
func (s *attack) open(t *testing.T, host string) *attackedHost {
	t.Helper()
	g := &attackedHost{attack: s, host: host, shell: s.BeginLab(t, "exec", host, "--", "bash")}
	g.run(t, "logger -t forged here the attack begins")
	g.wantJournal(t, 0, "here the attack begins")
	return g
}

// run runs a command in the host's root shell and returns its output.
func (g *attackedHost) run(t testing.TB, line string) string {
	t.Helper()
	g.commands++
	from := len(g.shell.Output())
	end := fmt.Sprintf("<end of %d>", g.commands)
	g.shell.Type(t, "{ "+line+"\n} </dev/null; echo '"+end+"'")
	if !wait.Poll(timeout, func() bool { return strings.Contains(g.shell.Output()[from:], end) }) {
		t.Fatalf("%s: %s: does not end\n%s", g.host, line, g.shell.Output()[from:])
	}
	out, _, _ := strings.Cut(g.shell.Output()[from:], end)
	return out
}

// read fetches new journal lines of the agent and sshd, and returns all that have been read so far.
func (g *attackedHost) read(t testing.TB) string {
	t.Helper()
	g.journal += g.run(t,
		"journalctl -q -o cat --no-pager --cursor-file=/run/forged _SYSTEMD_UNIT=pim-hostd.service + "+
			"SYSLOG_IDENTIFIER=sshd + SYSLOG_IDENTIFIER=sshd-session + SYSLOG_IDENTIFIER=sshd-auth + SYSLOG_IDENTIFIER=forged")
	return g.journal
}

// journalEnd returns the current position in the journal, for use as the since argument of wantJournal.
func (g *attackedHost) journalEnd(t testing.TB) int { return len(g.read(t)) }

// wantJournal waits until the journal contains why after the position since. On a timeout it stops the test, because all
// later waits would time out too.
func (g *attackedHost) wantJournal(t testing.TB, since int, why string) {
	t.Helper()
	if !strings.Contains(g.journal[since:], why) &&
		!wait.Poll(timeout, func() bool { return strings.Contains(g.read(t)[since:], why) }) {
		t.Fatalf("%s: the journal does not say %q, but:\n%s", g.host, why, g.journal[since:])
	}
}

// wantJournalLine waits until a single journal line after the position since contains all of words.
func (g *attackedHost) wantJournalLine(t testing.TB, since int, words ...string) {
	t.Helper()
	holds := func() bool {
		for line := range strings.Lines(g.journal[since:]) {
			if !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(line, w) }) {
				return true
			}
		}
		return false
	}
	if !holds() && !wait.Poll(timeout, func() bool { g.read(t); return holds() }) {
		t.Fatalf("%s: no line of the journal says %q:\n%s", g.host, words, g.journal[since:])
	}
}

// show delivers grant proofs to the host: through the attacker's broker if the host is connected to it, and otherwise as
// files in its spool.
func (g *attackedHost) show(t testing.TB, dossiers ...broker.Dossier) {
	t.Helper()
	if g.brokerLink {
		for _, d := range dossiers {
			g.broker.Show(d)
		}
		return
	}
	for _, d := range dossiers {
		g.putJSON(t, d, "dossiers", string(d.Stem())+".json")
	}
	g.run(t, "systemctl reload pim-hostd")
}

func (g *attackedHost) putJSON(t testing.TB, v any, name ...string) {
	t.Helper()
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	g.put(t, text, name...)
}

// login tries to log in with the attacker's SSH client, offering the given keys. It retries a refused connection,
// because sshd reloads after each policy change.
func (g *attackedHost) login(t testing.TB, account string, offers ...ssh.Signer) (string, error) {
	t.Helper()
	var conn net.Conn
	var err error
	wait.Poll(timeout, func() bool {
		conn, err = g.Dial(t.Context(), "tcp4", g.host+":22")
		return !errors.Is(err, syscall.ECONNREFUSED)
	})
	if err != nil {
		t.Fatal(err)
	}
	return forger.Login(conn, account, offers...)
}

// wantLogin retries a login until it succeeds, and stops the test on a timeout. The first try may fail, because a newly
// started agent checks the open grants before it answers, and sshd waits only two seconds for it.
func (g *attackedHost) wantLogin(t testing.TB, account string, offer ssh.Signer) {
	t.Helper()
	var out string
	var err error
	if !wait.Poll(timeout, func() bool {
		out, err = g.login(t, account, offer)
		return err == nil && strings.Contains(out, "("+account+")")
	}) {
		t.Fatalf("%s: %s, which must log in, does not: %v\n%s\n%s", g.host, account, err, out, g.read(t))
	}
}

// wantNoLogin checks that none of the offered keys can log in to account.
func (g *attackedHost) wantNoLogin(t testing.TB, account string, offers ...ssh.Signer) {
	t.Helper()
	if out, err := g.login(t, account, offers...); err == nil || strings.Contains(out, "uid=") {
		t.Errorf("%s: ENTERED as %s: %v\n%s", g.host, account, err, out)
	}
}

// sudo has a user run `id` through `sudo -i`, and through `sudo -u` for each account. It returns all the output.
func (g *attackedHost) sudo(t testing.TB, user statement.Person, accounts ...string) string {
	t.Helper()
	as := fmt.Sprintf("setpriv --reuid=%[1]s --regid=%[1]s --init-groups --reset-env sudo -n", user)
	line := as + " -i id"
	for _, account := range accounts {
		line += "; " + as + " -u " + account + " id"
	}
	return g.run(t, line)
}

// leftovers lists the systemd units, and the files in /run/pim-ssh such as sudo rules, that the host has for the given
// grants.
func (g *attackedHost) leftovers(t testing.TB, stems ...broker.Stem) string {
	t.Helper()
	all := g.run(t, "systemctl list-units --all --no-legend --plain 'pim-g-*'; ls -d /run/pim-ssh/*/* 2>/dev/null")
	return strings.Join(slices.DeleteFunc(strings.Split(all, "\n"), func(line string) bool {
		return !slices.ContainsFunc(stems, func(stem broker.Stem) bool { return strings.Contains(line, string(stem)) })
	}), "\n")
}

// awaitGrant waits until the host's journal says that the grant in d is open.
func (g *attackedHost) awaitGrant(t testing.TB, d broker.Dossier) {
	t.Helper()
	g.wantJournal(t, 0, "grant open\" grant="+string(d.Stem().Grant()))
}

// awaitNothingLeft waits until the host has no unit or runtime file left for the given grants.
func (g *attackedHost) awaitNothingLeft(t testing.TB, dossiers ...broker.Dossier) {
	t.Helper()
	var stems []broker.Stem
	for _, d := range dossiers {
		stems = append(stems, d.Stem())
	}
	wait.Within(t, fmt.Sprintf("nothing stands for %q", stems), timeout, func() bool {
		return g.leftovers(t, stems...) == ""
	})
}

// wantNothingStarts checks that the grant proof d gives no access: ssh with the offered keys fails, the user's sudo
// fails, and the host has no unit or runtime file for the grant.
func (g *attackedHost) wantNothingStarts(t testing.TB, d broker.Dossier, user statement.Person, account string,
	offers ...ssh.Signer) {
	t.Helper()
	g.wantNoLogin(t, account, offers...)
	if out := g.sudo(t, user, "postgres", "root"); strings.Contains(out, "uid=") {
		t.Errorf("%s: SUDO for %s:\n%s", g.host, user, out)
	}
	if left := g.leftovers(t, d.Stem()); left != "" {
		t.Errorf("%s: LEFT for the forgery:\n%s", g.host, left)
	}
}

// checkHonestGrant checks that a legitimate grant works on the host, and then ends it. Without this control, the
// refusals would prove nothing.
func (g *attackedHost) checkHonestGrant(t testing.TB) {
	t.Helper()
	key := brokertest.Key(t)
	d := g.deployment.Dossier("erin", "keeper", hostName(g.host), 300, key, "gwen")
	g.show(t, d)
	g.awaitGrant(t, d)
	g.wantLogin(t, "postgres", forger.CertificateKey(t, g.deployment.Certificate(d, key, nil), key))
	if out := g.sudo(t, "erin", "postgres"); !strings.Contains(out, "(postgres)") {
		t.Fatalf("%s: erin's sudo, which was granted, does not work:\n%s", g.host, out)
	}
	d.Ended = &broker.Ended{How: broker.EndedByReturn, At: brokertest.Now()}
	g.show(t, d)
	g.awaitNothingLeft(t, d)
}
