package sudoers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
)

// rulesWritten probes a sudo with these sudoers, and returns the file of a grant, which sudo's parser has read back.
func rulesWritten(t *testing.T, given Tools, sudoers string, record policy.Record) string {
	t.Helper()
	dir := t.TempDir()
	given.Sudoers, given.Log, given.TerminalLog = filepath.Join(dir, "sudoers"), "/var/lib/sudo.json", "/run/iolog"
	if err := os.WriteFile(given.Sudoers, []byte(sudoers), 0o440); err != nil {
		t.Fatal(err)
	}
	probed, err := given.Probe(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	g := broker.Grant{Stem: stem27, Account: "alice", Until: 2_000_000_000, Record: record,
		Sudo: []policy.SudoRule{{As: "root", Commands: []policy.Command{policy.All}}}}
	if err := probed.WriteRules(t.Context(), dir, g); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, stem27.SudoersFile()))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestSudoLogsTheTerminalOfRecordedGrantsOnly(t *testing.T) {
	const old = `Defaults:alice log_output, iolog_dir=/run/iolog, iolog_file=XXXXXX, iolog_user=root, iolog_flush, !compress_io, ignore_iolog_errors`
	const ours = old + ", !log_stdout, !log_stderr\n"
	withRecorder := func(given Tools) Tools { given.Recorder = "/bin/sh"; return given }
	usual := withRecorder(tools)
	for sentence, c := range map[string]struct {
		tools   Tools
		sudoers string
		want    string // after the rules of a grant that is not recorded
	}{
		"no other log":               {usual, "Defaults use_pty, !log_output\n", ours},
		"the custodians' and ours":   {usual, "Defaults:breakglass log_output\n" + ours, ours},
		"an administrator's log":     {usual, "Defaults:%adm log_input\n", ""},
		"an administrator's server":  {usual, "Defaults log_servers=log.example\n", ""},
		"no recorder":                {tools, "", ""},
		"a sudo that logs pipes too": {withRecorder(visudoWithout(t, "log_stdout")), "", old + "\n"},
		"a basic sudo":               {withRecorder(visudoWithout(t, "NOTAFTER")), "", ""},
	} {
		t.Run(sentence, func(t *testing.T) {
			plain := rulesWritten(t, c.tools, c.sudoers, policy.RecordNone)
			if got := rulesWritten(t, c.tools, c.sudoers, policy.RecordOn); got != plain+c.want || strings.Contains(plain, "iolog") {
				t.Errorf("recorded:\n%s\nnot recorded:\n%s", got, plain)
			}
		})
	}
}
