//go:build root

package sudoers

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// visudoWithout returns this machine's tools, with a visudo that rejects any text that matches the pattern words, as an
// older version would.
func visudoWithout(t *testing.T, words string) Tools {
	t.Helper()
	older := tools
	older.Visudo = filepath.Join(t.TempDir(), "visudo")
	script := "#!/bin/sh\nsed -E 's/" + words + "/(/' | /usr/sbin/visudo \"$@\"\n"
	if err := os.WriteFile(older.Visudo, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	return older
}

func TestSudoersSettingCountsAsUnsupportedIfVisudoRefusesIt(t *testing.T) {
	settings := []string{"use_pty", "!no_such_flag", `passprompt="a, b"`, "no_such_text=a"}
	got, err := tools.UnknownSettings(t.Context(), settings)
	if err != nil || !slices.Equal(got, []string{"!no_such_flag", "no_such_text=a"}) {
		t.Errorf("%q, %v", got, err)
	}
}

// A visudo that fails must not pass for one that knows no setting: the drop-in would lose what makes sudo ask PAM.
func TestBrokenVisudoCausesAnErrorRatherThanUnsupportedSettings(t *testing.T) {
	for _, visudo := range []string{"/usr/bin/false", "/nonexistent"} {
		broken := Tools{Visudo: visudo}
		_, probed := broken.Probe(t.Context())
		_, asked := broken.UnknownSettings(t.Context(), []string{"pam_session"})
		if !errors.Is(probed, ErrNoAnswer) || !errors.Is(asked, ErrNoAnswer) {
			t.Errorf("%s: %v; %v", visudo, probed, asked)
		}
	}
}

func TestSudoLogFileSetByTheAdministratorIsNotOverridden(t *testing.T) {
	const log = "/var/lib/sudo.json"
	for text, free := range map[string]bool{
		"": true,
		"Defaults use_pty, log_year, timestamp_timeout=5\n": true,
		"Defaults !logfile\n":                               true,
		logDefaults("alice", log):                           true,
		logDefaults("alice", FormerLog):                     true,
		"Defaults logfile=\"/var/log/sudo.log\"\n":          false,
		"Defaults:%adm logfile=/var/log/adm.log\n":          false,
		"Defaults!/bin/sh logfile=/var/log/sh.log\n":        false,
		"Defaults log_format=sudo\n":                        false,
		"alice ALL=(ALL\n":                                  false,
	} {
		given := tools
		given.Log = log
		given.Sudoers = filepath.Join(t.TempDir(), "sudoers")
		if err := os.WriteFile(given.Sudoers, []byte(text), 0o440); err != nil {
			t.Fatal(err)
		}
		if got, err := given.Probe(t.Context()); err != nil || got.Basic || (got.Log == log) != free {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
}

// Classic sudo may read the rules of a basic one too: Ubuntu has both.
func TestRulesForSudoRSHaveNoExpiryTimeAndForbidSudoedit(t *testing.T) {
	given := visudoWithout(t, "NOTAFTER")
	given.Log = "/var/lib/sudo.json"
	basic, err := given.Probe(t.Context())
	if err != nil || !basic.Basic || basic.Log != "" {
		t.Fatalf("%+v, %v", basic, err)
	}
	rules := []Rule{{"alice", "root", "20301231235959Z", "/usr/bin/id"}, {"alice", "postgres", "20301231235959Z", "ALL"}}
	text, err := basic.render(stem27, rules)
	if err = errors.Join(err, basic.verify(t.Context(), text, rules, nil)); err != nil {
		t.Fatal(err)
	}
	const want = "alice ALL=(root) NOPASSWD: /usr/bin/id \"\"\nalice ALL=(postgres) NOPASSWD: ALL, !sudoedit\n"
	if got := text[slices.Index(text, '\n')+1:]; string(got) != want {
		t.Errorf("got:\n%s", got)
	}
}

func TestToolsAreChosenByTargetOfSudoSymlink(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(dir+"/rs", 0o755); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"sudo.ws", "visudo", "visudo.ws", "cvtsudoers.ws", "rs/sudo", "rs/visudo"} {
		if err := os.WriteFile(filepath.Join(dir, file), nil, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir)
	for _, sudo := range []string{"", dir + "/rs/sudo"} {
		if got := (Tools{Sudo: sudo}).ofSudo(dir + "/visudo"); got != dir+"/visudo" {
			t.Errorf("%q is no link, but leads to %s", sudo, got)
		}
	}
	for target, want := range map[string][2]string{
		"sudo.ws": {dir + "/visudo.ws", dir + "/cvtsudoers.ws"},
		"missing": {dir + "/visudo", dir + "/cvtsudoers"},
		"rs/sudo": {dir + "/rs/visudo", dir + "/cvtsudoers"},
	} {
		linked := Tools{Sudo: filepath.Join(t.TempDir(), "sudo")}
		if err := os.Symlink(filepath.Join(dir, target), linked.Sudo); err != nil {
			t.Fatal(err)
		}
		if got := [2]string{linked.ofSudo(dir + "/visudo"), linked.ofSudo(dir + "/cvtsudoers")}; got != want {
			t.Errorf("%s: %q", target, got)
		}
	}
}

// script writes a shell script with the given line, and returns its path.
func script(t *testing.T, line string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "tool")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+line+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

// visudoExiting returns a fake visudo that exits with code if its input contains word, and accepts all other input.
func visudoExiting(t *testing.T, code int, word string) string {
	return script(t, fmt.Sprintf("case $(cat) in *%s*) exit %d; esac", word, code))
}

func TestOldSudoIsDistinguishedFromABrokenOne(t *testing.T) {
	for _, c := range []struct {
		visudo, cvtsudoers string
		want               string // a part of the error, or the log and the terminal's log
	}{
		{visudoExiting(t, 1, "sudoedit"), "true", "does not support the rules"},
		{visudoExiting(t, 2, "sudoedit"), "true", ErrNoAnswer.Error()},
		{visudoExiting(t, 2, "NOTAFTER"), "true", ErrNoAnswer.Error()},
		{visudoExiting(t, 2, "log_format"), "true", ErrNoAnswer.Error()},
		{visudoExiting(t, 2, "log_stdout"), "true", ErrNoAnswer.Error()},
		{"/usr/bin/true", "exit 2", ErrNoAnswer.Error()},
		{"/usr/bin/true", "true", "[/log /terminal]"},
		{visudoExiting(t, 1, "log_format"), "true", "[ /terminal]"},
		{visudoExiting(t, 1, "NOTAFTER"), "true", "[ ]"},
		{"/usr/bin/true", "echo {}; exit 1", "[ ]"},
		{"/usr/bin/true", "echo garbage", "[ ]"},
	} {
		given := Tools{Visudo: c.visudo, Cvtsudoers: script(t, c.cvtsudoers), Log: "/log", TerminalLog: "/terminal",
			Recorder: "/bin/sh"}
		probed, err := given.Probe(t.Context())
		got := fmt.Sprint([]string{probed.Log, probed.TerminalLog})
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
	withoutLogs := Tools{Visudo: "/usr/bin/true", Cvtsudoers: "/nonexistent", Recorder: "/bin/sh"}
	if _, err := withoutLogs.Probe(t.Context()); err != nil {
		t.Errorf("without logs it still needs cvtsudoers: %v", err)
	}
	withoutLogs.TerminalLog = "/terminal"
	if _, err := withoutLogs.Probe(t.Context()); !errors.Is(err, ErrNoAnswer) {
		t.Errorf("the terminal's log without cvtsudoers: %v", err)
	}
}

func TestSettingDoesNotCountAsUnsupportedIfVisudoCrashesOnIt(t *testing.T) {
	crashes := Tools{Visudo: script(t, "case $(cat) in *one*two*) exit 1;; *two*) exit 2; esac")}
	if got, err := crashes.UnknownSettings(t.Context(), []string{"one", "two"}); !errors.Is(err, ErrNoAnswer) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestSudoRSGetsOnlyNamesAndPatternsThatItParsesCorrectly(t *testing.T) {
	for _, c := range []struct {
		basic    bool
		code     int // of visudo, for the account o'brien and for a wildcard inside an argument
		account  statement.Account
		patterns []policy.Pattern
		want     [2]bool // whether the account and the patterns are accepted
	}{
		{false, 2, "o'brien", []policy.Pattern{"/bin/a x*y"}, [2]bool{true, true}},
		{true, 2, "brien", nil, [2]bool{true, true}},
		{true, 2, "o'brien", []policy.Pattern{"/bin/a *"}, [2]bool{false, false}},
		{true, 1, "o'brien", []policy.Pattern{"/bin/a *"}, [2]bool{false, true}},
		{true, 1, "Alice", []policy.Pattern{"/bin/a *", "/bin/a x*y"}, [2]bool{true, false}},
		{true, 0, "o'brien", []policy.Pattern{"/bin/a *"}, [2]bool{true, false}},
	} {
		given := Tools{Basic: c.basic, Visudo: visudoExiting(t, c.code, `brien*|*a\*z`)}
		names := given.CheckNames(t.Context(), c.account)
		patterns := given.CheckPatterns(t.Context(), c.patterns)
		if [2]bool{names == nil, patterns == nil} != c.want || (names != nil && errors.Is(names,
			ErrNoAnswer) != (c.code == 2)) {
			t.Errorf("%+v: %v; %v", c, names, patterns)
		}
	}
}
