//go:build root

package report

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

func TestSecretsInSudoRunsAreMasked(t *testing.T) {
	now := time.Now()
	entry := func(kind string, words ...string) string {
		return strings.Replace(sudoLogEntry(now, 0, 6, kind, "root", words[0]), `"]`, `", "`+strings.Join(words[1:], `", "`)+`"]`, 1)
	}
	session := func(words ...string) []system.Session {
		return []system.Session{{Caller: "alice", Account: "root", Asked: now.UnixNano(), Connected: true,
			Cmdline: "sudo\x00" + strings.Join(words, "\x00") + "\x00"}}
	}
	for sentence, c := range map[string]struct {
		log      string
		sessions []system.Session
		want     string
	}{
		"a logged run": {entry("accept", "/bin/env", "PGPASSWORD=a", "psql"), session("/bin/env", "PGPASSWORD=a", "psql"),
			"ran s-1 root /bin/env PGPASSWORD=[masked] psql"},
		"a run that the log lacks": {"", session("tool", "--password=c"), "ran s-1 root tool --password=[masked] " + unlogged},
		"a run without a session": {entry("accept", "/bin/psql", "postgres://u:d@h"), nil,
			"ran root /bin/psql postgres://u:[masked]@h no session that this agent knows of"},
		"a refused run": {entry("reject", "/bin/mysql", "-pf"), nil,
			"refused alice sudo: command not allowed: /bin/mysql -p[masked] as root"},
	} {
		t.Run(sentence, func(t *testing.T) {
			if diff := cmp.Diff([]string{c.want}, matchSudoLog(t, c.log, c.sessions, nil)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestEveryReportedCommandIsMaskedExceptAnApprovedOne(t *testing.T) {
	const typed = "/bin/tool --password=c"
	const masked = "/bin/tool --password=[masked]"
	ran := statement.Report{What: statement.CommandRan, Grant: "g-abcdefghijklmnopqrstuvwx27", Session: "s-1", Service: "sshd",
		Account: "root", Command: typed}
	long := ran
	long.Service = "sudo"
	long.Command = strings.Repeat("TOKEN=x ", 250)
	requested := statement.Report{What: statement.CommandRequested, Service: "pim-ssh", Account: "alice", Command: typed,
		Asked: &statement.CommandRequest{Code: "k7m29qxt", Role: "db-admin", As: "root", Duration: 60}}
	for sentence, c := range map[string]struct {
		report statement.Report
		want   string
	}{
		"the audit compares an approved command with its grant": {ran, typed},
		"pim-ssh sudo":                        {requested, masked},
		"masks do not make a report too long": {long, text.Shorten(strings.Repeat("TOKEN=[masked] ", 250), text.MaxCommandLine)},
	} {
		t.Run(sentence, func(t *testing.T) {
			h := newReportingHost(t)
			c.report.At = h.clock.Now()
			h.Put(c.report)
			h.Flush()
			names, err := h.agentDir.List(storage.ReportDir)
			if err != nil || len(names) != 1 {
				t.Fatalf("%q, %v", names, err)
			}
			if r, err := h.read(names[0]); err != nil || r.Command != c.want {
				t.Errorf("%q, %v", r.Command, err)
			}
		})
	}
}

func TestSecretsOfAProcessLeftBehindAreMasked(t *testing.T) {
	w := &escapeWatcher{proc: t.TempDir()}
	if err := os.Mkdir(filepath.Join(w.proc, "7"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(w.proc, "7/cmdline"), []byte("server\x00--token\x00t\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := w.command(system.Stat{PID: 7}); got != "server --token [masked]" {
		t.Error(got)
	}
}
