package openssh

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestSetupPreservesRestOfSSHConfig(t *testing.T) {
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
func TestSSHMatchHookPreventsShellInjectionThroughNames(t *testing.T) {
	for _, c := range []struct {
		windows   bool
		user, ran string
	}{
		{false, "root", "match --port 22 -- root@db1\n"},
		{false, "$(id)", "match --port 22 -- $(id)@db1\n"},
		{false, "a';id;'", ""},
		{true, "root", "match --port 22 -- root@db1\n"},
		{true, "a&id", ""},
		{true, "a';id;'", ""},
		{true, "`id`;$x", "match --port 22 -- `id`;$x@db1\n"}, // Git's ssh has sh
	} {
		dir := t.TempDir()
		program := filepath.Join(dir, "program")
		config := filepath.Join(dir, "config")
		criteria, err := matchCriteria(program, c.windows, []string{"db1"})
		err = errors.Join(err, os.WriteFile(program, []byte("#!/bin/sh\necho \"$@\" >$0.ran\n"), 0o700),
			os.WriteFile(config, []byte(`User "`+c.user+"\"\n"+matchBlock(criteria, nil)), 0o600),
			exec.Command("ssh", "-G", "-F", config, "db1").Run())
		if ran, _ := os.ReadFile(program + ".ran"); err != nil || string(ran) != c.ran {
			t.Errorf("%+v: ran %q: %v", c, ran, err)
		}
	}
}

func TestSSHConfigIncludeLineKeepsPathsAddedByOtherComputers(t *testing.T) {
	lines := func(files string) string { return includeComment + "\nHost *\n\tInclude " + files + "\n" }
	for name, c := range map[string]struct{ before, added, removed string }{
		"none":          {"", lines(`"~/new"`), ""},
		"ours of 0.2.0": {lines(`"/home/a/old"`), lines(`"~/new"`), ""},
		"another's":     {lines(`"/Users/a b/old"`), lines(`"/Users/a b/old" "~/new"`), lines(`"/Users/a b/old"`)},
		"ours first":    {lines(`"~/new" /state/new`), lines(`"~/new" /state/new`), lines("/state/new")},
	} {
		added := withInclude(c.before, `"~/new"`, `"/home/a/old"`)
		if removed := withInclude(added, "", `"~/new"`); added != c.added || removed != c.removed {
			t.Errorf("%s: after setup %q, after its removal %q", name, added, removed)
		}
	}
}

// The list comes from a file that nobody has verified.
func TestHostListForSSHConfigOmitsWildcardsQuotesAndPorts(t *testing.T) {
	got := hostList([]string{"db1", "[db1]:2222", "a.example.", "10.0.0.5:2222", "[fd00::5]:1", "*", "a'b", `"`, ""})
	if want := "!pim-ssh.invalid,10.0.0.5,a.example,a.example.,db1,db1.,fd00::5"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSSHReadsAListOfTenThousandHosts(t *testing.T) {
	var addresses []string
	for i := range 10_000 {
		addresses = append(addresses, fmt.Sprint("db", i), fmt.Sprintf("db%d.zrh.bank.example", i))
	}
	config := filepath.Join(t.TempDir(), "config")
	criteria, err := matchCriteria("/bin/true", false, addresses)
	err = errors.Join(err, os.WriteFile(config, []byte(matchBlock(criteria, []string{"Port 7"})), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	if patterns := strings.Count(criteria, ",db"); patterns > maxPatterns {
		t.Errorf("ssh has to read %d patterns", patterns)
	}
	// ssh refuses a quote in a name on its command line, but not in HostName.
	if settings, _ := askSSH(t.Context(), "-F", config, "-o", `HostName "db9999'x'"`, "x"); settings.first("port") != "22" {
		t.Errorf("a name with a quote reached the shell: port %q", settings.first("port"))
	}
	for host, port := range map[string]string{"db0": "7", "DB9999.zrh.bank.example.": "7", "db0x": "22", "git.example": "22"} {
		if settings, err := askSSH(t.Context(), "-F", config, host); err != nil || settings.first("port") != port {
			t.Errorf("%s has port %s: %v", host, settings.first("port"), err)
		}
	}
}
