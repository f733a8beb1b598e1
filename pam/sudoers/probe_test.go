package sudoers

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// visudoWithout returns this machine's tools, with a visudo that refuses texts with some words, as an older one would.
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

func TestUnknownSettingsAreThoseThatVisudoRefuses(t *testing.T) {
	settings := []string{"use_pty", "!no_such_flag", `passprompt="a, b"`, "no_such_text=a"}
	got, err := tools.UnknownSettings(t.Context(), settings)
	if err != nil || !slices.Equal(got, []string{"!no_such_flag", "no_such_text=a"}) {
		t.Errorf("%q, %v", got, err)
	}
}

// A visudo that fails must not pass for one that knows no setting: the drop-in would lose what makes sudo ask PAM.
func TestBrokenVisudoGivesNoAnswer(t *testing.T) {
	for _, visudo := range []string{"/usr/bin/false", "/nonexistent"} {
		broken := Tools{Visudo: visudo}
		_, probed := broken.Probe(t.Context())
		_, asked := broken.UnknownSettings(t.Context(), []string{"pam_session"})
		if !errors.Is(probed, ErrNoAnswer) || !errors.Is(asked, ErrNoAnswer) {
			t.Errorf("%s: %v; %v", visudo, probed, asked)
		}
	}
}

func TestProbeLeavesAnAdministratorsLogAlone(t *testing.T) {
	const log = "/var/lib/sudo.json"
	for text, free := range map[string]bool{
		"": true,
		"Defaults use_pty, log_year, timestamp_timeout=5\n": true,
		"Defaults !logfile\n":                               true,
		logDefaults("alice", log):                           true,
		"Defaults logfile=\"/var/log/sudo.log\"\n":          false,
		"Defaults:%adm logfile=/var/log/adm.log\n":          false,
		"Defaults!/bin/sh logfile=/var/log/sh.log\n":        false,
		"Defaults log_format=sudo\n":                        false,
		"alice ALL=(ALL\n":                                  false,
	} {
		given := tools
		given.Log, given.Sudoers = log, filepath.Join(t.TempDir(), "sudoers")
		if err := os.WriteFile(given.Sudoers, []byte(text), 0o440); err != nil {
			t.Fatal(err)
		}
		if got, err := given.Probe(t.Context()); err != nil || got.Basic || (got.Log == log) != free {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
}

// Classic sudo may read the rules of a basic one too: Ubuntu has both.
func TestRulesOfABasicSudoHaveNoEndAndNoSudoedit(t *testing.T) {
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

func TestToolsFollowTheLinkToSudo(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(dir+"/rs", 0o755); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"sudo.ws", "visudo", "visudo.ws", "cvtsudoers.ws", "rs/sudo", "rs/visudo"} {
		if err := os.WriteFile(filepath.Join(dir, file), nil, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for target, want := range map[string][2]string{
		"sudo.ws": {dir + "/visudo.ws", dir + "/cvtsudoers.ws"},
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
