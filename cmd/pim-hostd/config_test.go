//go:build root

package main

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

const dumpKey = "{account: postgres, command: dump, " +
	"key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl}"

func TestReadConfigRefusesMistakes(t *testing.T) {
	twoKeys := func(inFirst, inSecond string) string {
		return "exempt_keys: [" + dumpKey + ", " + strings.Replace(dumpKey, inFirst, inSecond, 1) + "]"
	}
	for sentence, c := range map[string]struct{ text, want string }{
		"empty":                     {"", ""},
		"only a comment":            {"# nothing\n", ""},
		"an exempt account":         {"exempt:\n  - {account: backup, commands: [\"/usr/bin/rsync --server\"]}\n", ""},
		"a range of uids":           {"account_uids: {first: 70000, last: 99999}", ""},
		"half a range":              {"account_uids: {first: 70000}", "account_uids: first and last must"},
		"a range as a text":         {"account_uids: 70000-99999", ":1:"},
		"saved by Notepad":          {"\ufeffbroker: a:1\r\nexempt: []\r\n", ""},
		"an unknown key":            {"exempted: []\n", ":1:1: unknown key \"exempted\": did you mean \"exempt\"?"},
		"an unknown key inside":     {"exempt:\n  - {account: backup, command: x}\n", ":2:"},
		"a key twice":               {"broker: a:1\nbroker: b:1\n", ":2:1: "},
		"an account of uid grammar": {"exempt:\n  - {account: \"#0\", commands: [/bin/true]}\n", "account"},
		"the custodians' account": {"exempt: [{account: breakglass, commands: [/bin/sh]}]",
			"who need no exemption"},
		"a command with a wildcard": {"exempt:\n  - {account: backup, commands: [\"/bin/* x\"]}\n", "command"},
		"a relative command":        {"exempt:\n  - {account: backup, commands: [rsync]}\n", "command"},
		"a pattern":                 {`exempt: [{account: nagios, patterns: ["/bin/df *"]}]`, ""},
		"a pattern as a command":    {`exempt: [{account: nagios, commands: ["/bin/df *"]}]`, "under patterns"},
		"a pattern for the path":    {`exempt: [{account: nagios, patterns: ["/bin/* *"]}]`, "path"},
		"a key":                     {"exempt_keys: [" + dumpKey + "]", ""},
		"the same key twice":        {"exempt_keys: [" + dumpKey + ", " + dumpKey + "]", "exempt_keys 2: this key is listed twice for postgres"},
		"a key for a shell":         {"exempt_keys: [" + strings.Replace(dumpKey, "command: dump, ", "", 1) + "]", "no command"},
		"an accepted finding":       {"accept: [\"sshd_not_included /etc/ssh/two\"]\n", ""},
		"one without its place":     {"accept: [sshd_not_included]\n", "ID WHERE"},
		"an accepted place alone":   {"accept: [\" /etc/ssh/two\"]\n", "ID WHERE"},
		"a target of uid grammar":   {`exempt: [{account: backup, as: "#0", commands: [/bin/true]}]`, "as: "},
		"one key for two accounts":  {twoKeys("postgres", "git"), ""},
		"two keys for one account":  {twoKeys("9GKJl", "9GKJm"), ""},
		"a pool with a command":     {"pool: {name: a, chain: /c, token_command: t, address: 10.0.0.1}", ""},
		"a pool without a name":     {"pool: {chain: /c, key: /k}", "pool: name: "},
		"a relative policy file":    {"pool: {name: a, chain: c, key: /k}", "pool: chain: "},
		"a relative pool key":       {"pool: {name: a, chain: /c, key: k}", "pool: key: "},
		"a key and a command":       {"pool: {name: a, chain: /c, key: /k, token_command: t}", "exactly one of"},
		"an invalid pool address":   {"pool: {name: a, chain: /c, key: /k, address: a b}", "pool: address: "},
		"an unknown key type":       {"pool: {name: a, chain: /c, key: /k, key_type: rot13}", "ecdsa"},
		"not a map":                 {"- exempt\n", ":1:1: "},
	} {
		t.Run(sentence, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "host.yaml")
			if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
				t.Fatal(err)
			}
			got, err := readConfig(path)
			if c.want == "" {
				if err != nil {
					t.Error(err)
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), c.want) || !strings.HasPrefix(err.Error(), path) {
				t.Errorf("%+v, %v; want %q", got, err, c.want)
			}
		})
	}
	if _, err := readConfig(filepath.Join(t.TempDir(), "none")); err != nil {
		t.Errorf("no file at all: %v", err)
	}
	if _, err := readConfig(t.TempDir()); err == nil {
		t.Error("a file that cannot be read is taken as empty")
	}
}

func TestExemptionRunAsAccountDefaultsToRoot(t *testing.T) {
	c, err := parseConfig("host.yaml", []byte(exemptBackup+"  - {account: backup, as: postgres, commands: [/bin/id]}\n"))
	if err != nil || c.Exempt[0].As != "root" || c.Exempt[1].As != "postgres" {
		t.Errorf("got %+v, %v", c.Exempt, err)
	}
}

func TestAKeyThatIsRemovedFromTheFileIsNoLongerExempt(t *testing.T) {
	last := writeConfig(t, "exempt_keys: ["+dumpKey+"]")
	path := writeConfig(t, "exempt_keys: ["+dumpKey+"]")
	e := newExemptions(path, last, slog.New(slog.DiscardHandler))
	if len(e.keysNow()) != 1 {
		t.Fatal("the key is not exempt")
	}
	for _, text := range []string{"exempt_keys: []", "a later mistake"} { // which must not bring back the older copy
		if err := os.WriteFile(path, []byte(text+"\n#"+text), 0o644); err != nil {
			t.Fatal(err)
		}
		if len(e.keysNow()) != 0 {
			t.Errorf("the key is exempt after %q", text)
		}
	}
}

func TestConfigErrorIsLoggedOnceNotAtEachLogin(t *testing.T) {
	var log strings.Builder
	path := writeConfig(t, "a mistake")
	e := newExemptions(path, path+".none", slog.New(slog.NewTextHandler(&log, nil)))
	if len(e.now())+len(e.keysNow()) != 0 || strings.Count(log.String(), "\n") != 1 {
		t.Errorf("%q are exempt, and the log has:\n%s", e.now(), &log)
	}
}

func TestDamagedFallbackConfigExemptsNobody(t *testing.T) {
	path := writeConfig(t, exemptBackup+"---\nbroker: a:1\n")
	if c, _ := currentConfig(path, writeConfig(t, exemptBackup+"unknown: 1\n")); len(c.Exempt) > 0 {
		t.Errorf("got %+v", c.Exempt)
	}
}

// A stale copy would bring back old exemptions after the next mistake.
func TestSaveConfigFailsIfFallbackCopyCannotBeUpdated(t *testing.T) {
	path := writeConfig(t, exemptBackup)
	dir := filepath.Dir(path)
	none := path + ".none"
	for _, c := range [][2]string{{path, dir}, {none, dir}, {dir, none}} {
		if saveConfig(c[0], c[1]) == nil {
			t.Errorf("saved %s as %s", c[0], c[1])
		}
	}
	if err := saveConfig(none, none); err != nil {
		t.Errorf("with neither file: %v", err)
	}
}

// A mistake in host.yaml removes no exemption: the last valid copy counts, also for an agent that starts. A valid
// change counts at once.
func TestInvalidConfigFallsBackToLastValidOne(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "host.yaml")
	last := filepath.Join(dir, "last.yaml")
	write := func(text string) {
		t.Helper()
		if err := errors.Join(os.WriteFile(path+"~", []byte(text), 0o600), os.Rename(path+"~", path)); err != nil {
			t.Fatal(err)
		}
	}
	const backup, both, broken = "exempt: [{account: backup, commands: [/usr/bin/true]}]\n",
		"exempt: [{account: backup, commands: [/usr/bin/true]}, {account: monitor, commands: [/usr/bin/true]}]\n",
		"exempt: [{account: backup, commands: [\"/usr/bin/*\"]}]\n"
	var log strings.Builder
	logger := slog.New(slog.NewTextHandler(&log, nil))
	e := newExemptions(path, last, logger)
	want := func(e *exemptions, accounts ...statement.Account) {
		t.Helper()
		if got := e.now(); !slices.Equal(got, accounts) {
			t.Errorf("%q are exempt, want %q", got, accounts)
		}
	}
	want(e)
	write(backup)
	want(e, "backup")
	if err := saveConfig(path, last); err != nil {
		t.Fatal(err)
	}
	write(broken)
	want(e, "backup")
	want(newExemptions(path, last, logger), "backup")
	if c, why := currentConfig(path, last); len(c.Exempt) != 1 || why == nil || !strings.Contains(log.String(), path) {
		t.Errorf("%+v, %v\n%s", c, why, &log)
	}
	write(both)
	want(e, "backup", "monitor")
	if c, why := currentConfig(path, last); len(c.Exempt) != 2 || why != nil {
		t.Errorf("a valid file does not replace the copy: %+v, %v", c, why)
	}
	if err := errors.Join(os.Remove(path), saveConfig(path, last)); err != nil {
		t.Fatal(err)
	}
	want(e)
	write(broken)
	want(newExemptions(path, last, logger))
}
