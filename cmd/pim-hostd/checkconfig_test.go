package main

import (
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"

	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/statement"
)

func writeConfig(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "host.yaml")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

const exemptBackup = "exempt:\n  - {account: backup, commands: [/usr/bin/true]}\n"

func TestCheckConfigNamesEachMistakeWithItsLine(t *testing.T) {
	for sentence, c := range map[string]struct{ text, want string }{
		"a second document":            {"broker: a:1\n---\n" + exemptBackup, ":2:1: a second YAML document"},
		"a no-break space after a key": {"accept: []\nbroker:\u00a0a:1\n", ":2:8: this looks like a space"},
		"a no-break space as indent":   {"metrics:\n\u00a0\u00a0listen: a:1\n", ":2:1: this looks like a space"},
		"a no-break space at the end":  {"broker: a:1\u00a0\n", ":1:9: this looks like a space"},
		"100 000 nested brackets":      {"accept: " + strings.Repeat("[", 100_000), ":1:25: lists and mappings are nested too deeply"},
		"a file over the limit":        {strings.Repeat(" ", yamlfile.MaxSize+1), " is longer than"},
		"a misspelt key":               {"exmpt: []\n", `:1:1: unknown key "exmpt": did you mean "exempt"?`},
		"a relative command":           {exemptBackup + "  - account: a\n    commands: [rsync]\n", ":4:"},
		"all commands":                 {exemptBackup + "  - {account: a, commands: [ALL]}\n", ":3:5: exempt a: must list exact commands, never ALL, or set keep_sudoers"},
		"keep_sudoers with a limit":    {"exempt: [{account: a, as: b, keep_sudoers: true}]\n", ":1:30: exempt a: keep_sudoers cannot be limited"},
		"any_command with a command":   {"exempt_keys: [{account: a, command: id, any_command: true, key: " + string(newKeyText(t)) + "}]\n", ":1:15: exempt_keys 1: set either"},
		"a pool without a key":         {"\npool: {name: app, chain: /etc/chain}\n", ":2:"},
		"a broker without a port":      {"broker: proxy\n", ":1:1: invalid address"},
		"public metrics without TLS":   {"metrics:\n  listen: \":9444\"\n", ":2:3: a non-loopback address requires TLS"},
		"metrics without a host":       {"metrics:\n  listen: 9444\n", ":2:"},
	} {
		t.Run(sentence, func(t *testing.T) {
			path := writeConfig(t, c.text)
			if said := runHostd(t, 1, "check-config", path); !strings.Contains(said, path+c.want) {
				t.Errorf("got %q, want %q", said, c.want)
			}
		})
	}
}

func TestCheckConfigWorksWithoutRootAndWritesNothing(t *testing.T) {
	path := writeConfig(t, exemptBackup)
	dir := filepath.Dir(path)
	cmd := hostdCommand("check-config", "host.yaml")
	cmd.Dir = dir
	if err := os.Chmod(filepath.Dir(dir), 0o755); err != nil {
		t.Fatal(err)
	}
	if os.Geteuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	}
	if said := wantExit(t, cmd, 0); said != "host.yaml is valid\n" {
		t.Errorf("got %q", said)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) != 1 {
		t.Errorf("the directory has %v, %v", files, err)
	}
}

func TestCheckConfigAllowsMissingDefaultFileButNotExplicitOne(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "host.yaml")
	if said := runHostd(t, 1, "check-config", missing); !strings.Contains(said, "no such file") {
		t.Errorf("got %q", said)
	}
	var said strings.Builder
	if err := checkInstalledConfig(&said, missing); err != nil || !strings.Contains(said.String(), "default settings") {
		t.Errorf("got %q, %v", &said, err)
	}
}

// Release 0.3.0 accepted these files and saved them as its fallback copy. After an upgrade the host must go on using
// the same exemptions, forwarder and pool, and say what is wrong.
func TestHostKeepsItsSettingsIfAnUpgradeMakesHostYAMLInvalid(t *testing.T) {
	const first = exemptBackup + "broker: proxy:7443\npool: {name: app, chain: /etc/chain, key: /etc/key}\n"
	want, err := readConfig(writeConfig(t, first))
	if err != nil {
		t.Fatal(err)
	}
	for _, rest := range []string{"---\nexempt: [{account: ignored, commands: [/bin/true]}]\n", "...\nbroker: b:1\n",
		"accept:\n  - linger postgres\u00a0\n"} {
		path := writeConfig(t, first+rest)
		last := writeConfig(t, first+rest)
		got, why := currentConfig(path, last)
		got.Accept = nil
		if why == nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %v; want %+v and an error", rest, got, why, want)
		}
		exempt := newExemptions(path, last, slog.New(slog.DiscardHandler)).now()
		if !slices.Equal(exempt, []statement.Account{"backup"}) {
			t.Errorf("%q: %q are exempt", rest, exempt)
		}
		var warning strings.Builder
		if c, err := poolConfig(&warning, path, last); err != nil || c.Pool == nil || !strings.Contains(warning.String(), path) {
			t.Errorf("%q: the pool: %+v, %v, %q", rest, c.Pool, err, &warning)
		}
		got, why = currentConfig(path, last+".none")
		got.Accept = nil
		if why == nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q, after 0.1.0, which saved no copy: got %+v, %v", rest, got, why)
		}
	}
}

func TestPoolEnrolmentReportsSyntaxErrorInHostYAML(t *testing.T) {
	path := writeConfig(t, "pol: {name: app}\n")
	if _, err := poolConfig(io.Discard, path, path+".none"); err == nil || !strings.Contains(err.Error(), path+":1:1") {
		t.Errorf("got %v", err)
	}
}

func TestCheckConfigWarnsOfAccidentallyMergedExemptCommands(t *testing.T) {
	for mistake, list := range map[string]string{
		"a forgotten dash":  "commands:\n      - /usr/bin/rm /run/lock\n        /usr/bin/true\n",
		"an indented dash":  "commands:\n      - /usr/bin/rm /run/lock\n        - /usr/bin/true\n",
		"a comma":           "commands:\n      - /usr/bin/rm /run/lock, /usr/bin/true\n",
		"a forgotten comma": "commands: [\n        /usr/bin/rm /run/lock\n        /usr/bin/true]\n",
		"patterns":          "patterns:\n      - /usr/bin/ls *\n        /usr/bin/du *\n",
	} {
		path := writeConfig(t, "exempt:\n  - account: backup\n    "+list)
		if said := runHostd(t, 0, "check-config", path); !strings.Contains(said, path+":4:") {
			t.Errorf("%s: got %q", mistake, said)
		}
	}
}
