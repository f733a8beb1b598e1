//go:build root

package draft

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/protocol/hostprivileges"
)

var sudoersFiles = flag.Uint64("sudoers", 300, "how many generated sudoers files to try with the tag soak")

// draftSudoers returns the draft for a machine with this sudoers text. Each user's account and nagios have one SSH key,
// and the shared account debian has two.
func (m machine) draftSudoers(text string) drafted {
	m.t.Helper()
	m.write("/etc/sudoers", text+"\nroot ALL=(ALL:ALL) ALL\n", 0o440)
	host := m.inventory()
	for i, a := range host.Accounts {
		users := map[string][]string{"debian": {"erin", "frank"}, "nagios": {"nagios"}}[a.Name]
		if a.UID > 1000 {
			users = []string{a.Name}
		}
		for _, user := range users {
			host.Accounts[i].Keys = append(host.Accounts[i].Keys, hostprivileges.Key{Key: keyOf(user), Comment: user + "@laptop"})
		}
	}
	return draftOf(m.t, host)
}

// examples returns command lines that a command of the draft allows.
func examples(command string) []string {
	if command == "ALL" {
		return []string{"/run/bin/a", "/run/bin/a x", "/run/bin/b -v", "/run/bin/c x y"}
	}
	var all []string
	for _, star := range []string{"x", "-v", "x y"} {
		all = append(all, strings.NewReplacer("*", star, "?", "x", "[w-y]", "x").Replace(command))
	}
	if program, only := strings.CutSuffix(command, " *"); only && !strings.Contains(program, " ") {
		all = append(all, program)
	}
	return slices.Compact(all)
}

// refusedBySudo tries each permission with the real sudo. It describes those that sudo does not list, or does not run
// unrestricted for a caller who knows only their own password.
//
// sudo -l is not enough: it ignores passwords and NOEXEC, and with -U it treats runas_default and () differently from a
// real run.
func (m machine) refusedBySudo(permissions []permission) string {
	script := `try() {
		caller=$1 as=$2 password=$3; shift 3
		got=$(sudo -l -U "$caller" -u "$as" "$@" 2>&1) || grep -qr -e runas_default -e "()" /etc/sudoers* ||
			 echo "$caller ($as) $*: not listed: $got"
		got=$(echo "$password" | setpriv --reuid "$caller" --regid "$(id -g "$caller")" --init-groups sudo -kS -p '' -u "$as" "$@" 2>/run/errors)
		[ "$got" = "$as in /" ] || echo "$caller ($as) $*: $got $(cat /run/errors)"
	}
	`
	for _, g := range permissions {
		password := "none"
		if g.ownPassword {
			password = "own"
		}
		for _, line := range examples(g.command) {
			script += fmt.Sprintln("try", g.caller, g.as, password, line)
		}
	}
	return m.run(script)
}

func TestDraftedPolicyInterpretsSudoersAsSudoDoes(t *testing.T) {
	const a, b = "/run/bin/a x", "/run/bin/b -v"
	for sentence, c := range map[string]struct {
		sudoers, included string // $A and $B are commands
		gives, note       string
		wouldBeMore       permission // sudo must refuse it
	}{
		"targetpw": {sudoers: "Defaults targetpw\nALL ALL=(ALL:ALL) ALL", note: "because Defaults targetpw",
			wouldBeMore: permission{"alice", "root", a, true}},
		"rootpw for a group, except without a password": {sudoers: "Defaults:%ops rootpw\nalice,bob,carol ALL=$A\nbob ALL=NOPASSWD: $B",
			gives: "bob (root) $B; carol (root) $A", note: "because Defaults rootpw", wouldBeMore: permission{"bob", "root", a, true}},
		"runaspw for a target": {sudoers: "Defaults>postgres runaspw\nalice ALL=(root,postgres) $A", gives: "alice (root) $A"},
		"targetpw for a command, or on another host": {sudoers: "Defaults@web* rootpw\nDefaults!/run/link/a targetpw\nalice ALL=$A,$B",
			gives: "alice (root) $B"},
		"no password by Defaults": {sudoers: "Defaults targetpw, exempt_group=ops\nDefaults:nagios !authenticate\nbob,carol,nagios ALL=$A",
			gives: "bob (root) $A; nagios (root) $A"},
		"runas_default": {sudoers: "Defaults:alice runas_default=postgres\nalice,bob ALL=$A",
			gives: "alice (postgres) $A; bob (root) $A", wouldBeMore: permission{"alice", "root", a, true}},
		"noexec, unless EXEC": {sudoers: "Defaults noexec\nalice ALL=$A, EXEC: $B", gives: "alice (root) $B",
			note: "Defaults noexec", wouldBeMore: permission{"alice", "root", a, true}},
		"a later rule with NOEXEC": {sudoers: "alice ALL=$A,$B\n%ops ALL=NOEXEC: /run/bin/a", gives: "alice (root) $B"},
		"a working directory":      {sudoers: "alice ALL=$A, CWD=/run $B", gives: "alice (root) $A", note: "runcwd"},
		"runas_check_shell":        {sudoers: "Defaults runas_check_shell\nalice ALL=(root,app) $A", gives: "alice (root) $A"},
		"no password to type": {sudoers: "dave ALL=$A, NOPASSWD: $B", gives: "dave (root) $B", note: "the user cannot give one",
			wouldBeMore: permission{"dave", "root", a, true}},
		"an alias defined twice": {sudoers: "Cmnd_Alias C = $A\nCmnd_Alias D = $B : C = ALL : E = ALL\nalice ALL=C,D,E",
			gives: "alice (root) $A; alice (root) $B", wouldBeMore: permission{"alice", "root", "/run/bin/c", true}},
		"a target that does not exist": {sudoers: "alice ALL=(oracle, root) $A", gives: "alice (root) $A", note: "no account oracle"},
		"a line that sudo skips":       {sudoers: "alice ALL=$A\nbob ALL=ALL, (", gives: "alice (root) $A", note: "could not be read"},
		"exceptions among users and targets": {sudoers: "%ops, !bob ALL=(ALL, !root, postgres) $A",
			gives: "alice (postgres) $A"},
		"an exception in a later line": {sudoers: "alice ALL=ALL,$A\n%#200 ALL=!/run/link/b", gives: "alice (root) $A",
			note: "has exceptions to it"},
		"an exception in an earlier line": {sudoers: "ALL ALL=!ALL\n#1001 db*=(#110) ALL", gives: "alice (postgres) ALL"},
		"an exception by a netgroup":      {sudoers: "alice ALL=$A\n+net ALL=!ALL", wouldBeMore: permission{"alice", "root", a, true}},
		"an exception behind an include": {sudoers: "@includedir /etc/sudoers.d\nalice ALL=!$A", included: "alice ALL=$A,$B",
			gives: "alice (root) $B", wouldBeMore: permission{"alice", "root", a, true}},
		"an include that is a comment": {sudoers: " #includedir /etc/sudoers.d", included: "alice ALL=$A",
			wouldBeMore: permission{"alice", "root", a, true}},
		"a service's wildcards": {sudoers: "nagios ALL=NOPASSWD: /run/bin/a -x /dev/*, /run/bin/b, /run/bin/c \"\", /run/*/c x",
			gives: "nagios (root) /run/bin/a -x /dev/*; nagios (root) /run/bin/b *; nagios (root) /run/bin/c",
			note:  "extra options and any file"},
		"a shared account": {sudoers: "debian ALL=(ALL) NOPASSWD: ALL", gives: "debian (root) ALL", note: "became the user erin"},
	} {
		t.Run(sentence, func(t *testing.T) {
			t.Parallel()
			expand := strings.NewReplacer("$A", a, "$B", b).Replace
			m := newMachine(t)
			m.write("/etc/sudoers.d/more", expand(c.included)+"\n", 0o440)
			d := m.draftSudoers(expand(c.sudoers))
			var gives []string
			for _, g := range d.permissions() {
				gives = append(gives, g.String())
			}
			if got := strings.Join(gives, "; "); got != expand(c.gives) || !strings.Contains(d.text, c.note) {
				t.Errorf("the draft gives %q, want %q and the note %q:\n%s", got, expand(c.gives), c.note, d.text)
			}
			if refused := m.refusedBySudo(d.permissions()); refused != "" {
				t.Errorf("sudo refuses:\n%s", refused)
			}
			if c.wouldBeMore.caller != "" && m.refusedBySudo([]permission{c.wouldBeMore}) == "" {
				t.Errorf("sudo allows %s", c.wouldBeMore)
			}
		})
	}
}

func TestDraftedPolicyIgnoresTheSudoersFilesThatSudoIgnores(t *testing.T) {
	m := newMachine(t)
	for _, name := range []string{"read", "a.conf", "backup~", "writable", "foreign"} {
		m.write("/etc/sudoers.d/"+name, "alice ALL=/run/bin/a "+strings.TrimSuffix(name, "~")+"\n", 0o440)
	}
	if os.Chmod(m.dir+"/etc/sudoers.d/writable", 0o666) != nil || os.Chown(m.dir+"/etc/sudoers.d/foreign", 1001, 0) != nil {
		t.Fatal("cannot change the files")
	}
	permissions := m.draftSudoers("@includedir /etc/sudoers.d").permissions()
	if refused := m.refusedBySudo(permissions); len(permissions) != 1 || refused != "" {
		t.Errorf("the draft gives %v; sudo refuses: %s", permissions, refused)
	}
}

// generator writes sudoers at random.
type generator struct{ *rand.Rand }

func (g generator) oneOf(words ...string) string { return words[g.IntN(len(words))] }

func (g generator) sometimes(percent int, text string) string {
	if g.IntN(100) < percent {
		return text
	}
	return ""
}

func (g generator) list(item func() string) string {
	text := g.sometimes(5, "!") + item()
	for g.IntN(3) == 0 {
		text += ", " + g.sometimes(40, "!") + item()
	}
	return text
}

func (g generator) user() string {
	return g.oneOf("alice", "alice", "bob", "carol", "dave", "nagios", "nagios", "debian", "%ops", "%dev", "%#200", "#1003", "ALL",
		"Alice", "%OPS", "+net", "%none", "U1", "U2")
}

func (g generator) host() string {
	return g.oneOf("ALL", "ALL", "ALL", "ALL", "db1", "DB1", "db*", "web1", "db1.example.com", "192.0.2.0/24", "+net", "H1")
}

func (g generator) target() string {
	return g.oneOf("root", "root", "ALL", "ALL", "postgres", "postgres", "app", "#0", "#110", "%users", "+net", "bob", "R1")
}

func (g generator) command() string {
	digest := fmt.Sprintf("sha256:%x /run/bin/a", sha256.Sum256([]byte(g.oneOf(probe, ""))))
	return g.oneOf("ALL", "ALL", "ALL", "/run/bin/a", "/run/bin/a x", "/run/bin/a x", `/run/bin/a ""`, "/run/bin/b -v", "/run/bin/b -v",
		"/run/link/b -v", "/run/link/a", "/run/bin/c x y", "/run/bin/c x *", "/run/bin/c *", "/run/bin/a ?", "/run/bin/a [w-y]",
		"/run/bin/", "/run/bin/*", "/run/*/b -*", "/run/bin/c ^x.*$", "^/run/bin/[ab]$", digest, "C1", "C2")
}

func (g generator) commandSpec() string {
	runAs := "(" + g.oneOf(g.list(g.target), g.list(g.target), g.list(g.target), g.list(g.target)+":ops", ":ops", "") + ") "
	option := g.oneOf("CWD=/run ", "CWD=* ", "CHROOT=/run ", "NOTAFTER=20200101000000Z ", "NOTBEFORE=20990101000000Z ", "TIMEOUT=1h ")
	tag := g.oneOf("NOPASSWD: ", "NOPASSWD: ", "NOPASSWD: ", "NOPASSWD: ", "PASSWD: ", "NOEXEC: ", "EXEC: ", "SETENV: ")
	command := g.command()
	if !strings.HasPrefix(command, "sha") {
		command = g.sometimes(12, "!") + command
	}
	return g.sometimes(60, runAs) + g.sometimes(6, option) + g.sometimes(60, tag) + command
}

func (g generator) privilege() string {
	text := g.list(g.host) + " = " + g.commandSpec()
	for g.IntN(3) == 0 {
		text += "," + g.oneOf(" ", " ", " \\\n  ") + g.commandSpec()
	}
	return text
}

func (g generator) defaults() string {
	program := func() string { return g.oneOf("/run/bin/a", "/run/link/b", "/run/bin/*", "ALL", "C1") }
	scope := g.oneOf("", "", ":"+g.list(g.user), "@"+g.list(g.host), ">"+g.list(g.target), "!"+program())
	return "Defaults" + scope + " " + g.oneOf("targetpw", "targetpw", "!targetpw", "rootpw", "runaspw", "noexec", "!noexec",
		"!authenticate", "!authenticate", "authenticate", "exempt_group=ops", "runas_default=postgres", "runas_check_shell",
		"runchroot=/run", "runcwd=/run", "!case_insensitive_user", "!case_insensitive_group", "!use_netgroups", "!fqdn",
		"passwd_tries=0", "match_group_by_gid", "env_reset")
}

func (g generator) lines(n int) string {
	var text string
	for range n {
		switch kind := g.IntN(20); {
		case kind < 4:
			text += g.defaults()
		case kind < 8:
			text += g.oneOf("User_Alias U1 = "+g.list(g.user)+g.sometimes(50, " : U2 = "+g.list(g.user)),
				"Host_Alias H1 = "+g.list(g.host), "Runas_Alias R1 = "+g.list(g.target), "Cmnd_Alias C1 = "+g.list(g.command),
				"Cmnd_Alias C2 = "+g.list(g.command)+g.sometimes(50, " : C1 = "+g.list(g.command)))
		default:
			text += g.list(g.user) + " " + g.privilege() + g.sometimes(10, " : "+g.privilege()) + g.sometimes(2, ", (")
		}
		text += g.sometimes(10, " # a comment") + "\n"
	}
	return text
}

// plainRules returns three simple rules that allow commands, so that the random lines have something to override.
func (g generator) plainRules() string {
	var text string
	for range 3 {
		text += g.oneOf("alice", "%ops", "%dev", "nagios", "debian") + " ALL = " + g.oneOf("", "(ALL) ", "(postgres) ") +
			g.sometimes(60, "NOPASSWD: ") + g.oneOf("ALL", "/run/bin/a x", "/run/bin/b -v", "/run/bin/c x *", "/run/bin/a") + "\n"
	}
	return text
}

// The real sudo allows all that a draft gives, and most drafts give something.
func TestDraftedPolicyNeverAllowsMoreThanOriginalSudoers(t *testing.T) {
	t.Parallel()
	files := *sudoersFiles
	if !soak.On {
		files = 12
	}
	m := newMachine(t)
	giving := uint64(0)
	for seed := range files {
		g := generator{rand.New(rand.NewPCG(seed, 0))}
		sudoers := g.lines(g.IntN(3)) + g.plainRules() + g.lines(1+g.IntN(4)) + "@includedir /etc/sudoers.d\n" + g.lines(g.IntN(3))
		included := g.lines(g.IntN(4))
		m.write("/etc/sudoers.d/more", included, 0o440)
		d := m.draftSudoers(sudoers)
		if refused := m.refusedBySudo(d.permissions()); refused != "" {
			t.Errorf("seed %d:\n%s-- included:\n%s-- the draft gives, and sudo refuses:\n%s", seed, sudoers, included, refused)
		}
		giving += uint64(min(1, len(d.permissions())))
	}
	t.Logf("%d of %d drafts give something", giving, files)
	if giving*2 < files {
		t.Error("too few to prove anything")
	}
}
