package sudoers

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/pam/hosttest/killtest"
)

// writerEnv is the environment variable that makes this test binary write a grant's sudoers file. Its value is the
// directory.
const writerEnv = "PIM_TEST_WRITER"

func init() { runtime.LockOSThread() } // killtest counts only the main thread's system calls

// granted returns a grant to run one command as root. Tests use a long command, because a truncated rule for it would
// allow more than the whole rule.
func granted(command policy.Command) broker.Grant {
	return broker.Grant{Stem: stem27, Account: "alice", Until: 2_000_000_000,
		Sudo: []policy.SudoRule{{As: "root", Commands: []policy.Command{command}}}}
}

var (
	older = granted("/usr/bin/id -un")
	newer = granted(policy.Command("/usr/bin/id" + strings.Repeat(" -un", 100)))
)

// writeNewerRules does what WriteRules does after sudo's parsers have accepted the text. It skips the parsers, because
// they are separate programs.
func writeNewerRules(dir string) error {
	text, err := tools.render(newer.Stem, RulesOf(newer))
	if err != nil {
		return err
	}
	if err := killtest.StopHere(); err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(dir, newer.Stem.SudoersFile()), text, sudoersMode)
}

// An agent that is killed while it writes a grant's rules leaves the old file or the new one, and nothing else that
// sudo reads.
func TestRuleFileWriteIsAtomicWhenKilledAtAnySystemCall(t *testing.T) {
	dir := t.TempDir()
	want := map[string][]byte{}
	for name, g := range map[string]broker.Grant{"old": older, "new": newer} {
		text, err := tools.render(g.Stem, RulesOf(g))
		if err != nil {
			t.Fatal(err)
		}
		want[name] = text
	}
	put := func() {
		if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o750),
			atomicfile.Write(filepath.Join(dir, older.Stem.SudoersFile()), want["old"], sudoersMode)); err != nil {
			t.Fatal(err)
		}
	}
	put()
	saw := map[string]int{}
	killed := killtest.AtEachSystemCall(t, writerEnv+"="+dir, func(n int) {
		saw[textInEffect(t, dir, want, fmt.Sprint("killed at ", n))]++
		put()
	})
	if killed < 10 || saw["old"] < 8 || saw["new"] < 2 {
		t.Errorf("killed %d times, saw %v: not every step was looked at", killed, saw)
	}
}

// textInEffect returns the key in want of the text that sudo would read in dir, or "none". It checks that the file has the
// right mode, and that sudo would read no other file.
func textInEffect(t *testing.T, dir string, want map[string][]byte, when string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	found := "none"
	for _, e := range entries {
		if strings.Contains(e.Name(), ".") || strings.HasSuffix(e.Name(), "~") {
			continue // sudo ignores such files
		}
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		info, errInfo := e.Info()
		if err != nil || errInfo != nil || info.Mode().Perm() != sudoersMode {
			t.Errorf("%s: %s is unreadable or has the wrong mode: %v, %v", when, e.Name(), errors.Join(err, errInfo), info)
		}
		for name := range want {
			if bytes.Equal(text, want[name]) && e.Name() == older.Stem.SudoersFile() {
				found = name
			}
		}
		if found == "none" {
			t.Errorf("%s: %s holds\n%s", when, e.Name(), text)
		}
	}
	return found
}

func TestMain(m *testing.M) {
	if dir := os.Getenv(writerEnv); dir != "" {
		if err := writeNewerRules(dir); err != nil {
			panic(err)
		}
		return
	}
	os.Exit(m.Run())
}
