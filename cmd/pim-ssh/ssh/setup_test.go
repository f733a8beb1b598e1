package ssh

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestSetupKeepsTheRestOfTheConfig(t *testing.T) {
	const ours = includeComment + "\nHost *\n\tInclude \"/x\"\n"
	for name, c := range map[string]struct{ before, rest string }{
		"no file":                {"", ""},
		"no last newline":        {"Host a", "Host a\n"},
		"a second setup":         {"Host a\n" + ours, "Host a\n"},
		"saved with CRLF":        {strings.ReplaceAll("Host a\n"+ours, "\n", "\r\n"), "Host a\r\n"},
		"a host was added below": {ours + "\n# new\nhost b\n User c\n", "\n# new\nhost b\n User c\n"},
		"a setting for all hosts was added below": {"Host a\n" + ours + "HostKeyAlgorithms +ssh-rsa\n",
			"Host a\nHost *\nHostKeyAlgorithms +ssh-rsa\n"},
	} {
		added := withLast(c.before, ours)
		if removed := withLast(added, ""); added != c.rest+ours || removed != c.rest {
			t.Errorf("%s: after setup %q, after its removal %q", name, added, removed)
		}
	}
}

// ssh checks the names on its command line since 9.6, and never those of a configuration.
func TestNamesDoNotReachTheShell(t *testing.T) {
	for _, c := range []struct {
		windows   bool
		user, ran string
	}{
		{false, "root", "match --port 22 -- root@db1\n"},
		{false, "$(id)", "match --port 22 -- $(id)@db1\n"},
		{false, "a';id;'", ""},
		{true, "root", "match --port 22 -- root@db1\n"},
		{true, "a&id", ""},
	} {
		dir := t.TempDir()
		program, config := filepath.Join(dir, "program"), filepath.Join(dir, "config")
		criteria, err := matchCriteria(program, c.windows)
		err = errors.Join(err, os.WriteFile(program, []byte("#!/bin/sh\necho \"$@\" >$0.ran\n"), 0o700),
			os.WriteFile(config, []byte(`User "`+c.user+"\"\n"+matchBlock(criteria, nil)), 0o600),
			exec.Command("ssh", "-G", "-F", config, "db1").Run())
		if ran, _ := os.ReadFile(program + ".ran"); err != nil || string(ran) != c.ran {
			t.Errorf("%+v: ran %q: %v", c, ran, err)
		}
	}
}
