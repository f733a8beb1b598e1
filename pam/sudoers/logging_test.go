//go:build root

package sudoers

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/pam/sudoers/sudolog"
)

// rulesWritten probes sudo with the given sudoers text, writes a grant's rules with WriteRules, and returns the text of
// that file.
func rulesWritten(t *testing.T, given Tools, sudoers string, record policy.Record) string {
	t.Helper()
	dir := t.TempDir()
	given.Sudoers = filepath.Join(dir, "sudoers")
	given.Log = "/var/lib/sudo.json"
	given.TerminalLog = "/run/iolog"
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

// sudoHere creates an account on this machine with a sudo rule that logs to l. It returns a function that runs a shell
// command as that account.
func sudoHere(t *testing.T, l sudolog.Log, rule string) func(line string) string {
	t.Helper()
	const name = "pimlogtest"
	lockForTest(t, "/run/lock/"+name)
	_ = exec.Command("userdel", "-r", name).Run() // remove the account if a killed test run left it behind
	if out, err := exec.Command("useradd", "-m", name).CombinedOutput(); err != nil {
		t.Fatalf("useradd failed: %v: %s", err, out)
	}
	t.Cleanup(func() { _ = exec.Command("userdel", "-r", name).Run() })
	file := "/etc/sudoers.d/" + name
	if err := os.WriteFile(file, []byte(logDefaults(name, l.Path)+name+" ALL=(nobody) NOPASSWD: "+rule+"\n"),
		0o440); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Remove(file) })
	return func(line string) string {
		// Ignore the error, because some tests expect sudo to refuse.
		out, _ := exec.Command("su", name, "-s", "/bin/sh", "-c", line).CombinedOutput()
		return string(out)
	}
}

// lockForTest locks a file until the test ends, so that other runs of these tests on this machine wait.
func lockForTest(t *testing.T, file string) {
	t.Helper()
	lock, err := os.OpenFile(file, os.O_CREATE|os.O_RDWR, 0o600)
	if err == nil {
		t.Cleanup(func() { _ = lock.Close() })
		err = unix.Flock(int(lock.Fd()), unix.LOCK_EX)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestNoSudoLogEntryIsLostWhileLogIsRotated: sudo runs side by side while the log is taken again and again.
func TestNoSudoLogEntryIsLostWhileLogIsRotated(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l := sudolog.Log{Path: filepath.Join(dir, "sudo.json"), Taken: filepath.Join(dir, "sudo-taken.json")}
	run := sudoHere(t, l, "/usr/bin/printf")
	ended := make(chan string)
	go func() {
		ended <- run(`for j in 1 2 3 4; do (for i in $(seq 10); do sudo -n -u nobody printf "$j-$i\n" >/dev/null; done) & done; wait; sudo -n -u nobody cat /etc/shadow`)
	}()
	seen := map[string]int{}
	refused := 0
	take := func() {
		text, lost, err := l.Take()
		if err != nil || lost != 0 {
			t.Fatal(lost, err)
		}
		runs, err := sudolog.Parse(text)
		if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		for _, r := range runs {
			if r.Accepted {
				seen[r.Command]++
			} else {
				refused++
			}
		}
		if err := l.RemoveTaken(); err != nil {
			t.Fatal(err)
		}
	}
	again := time.NewTicker(time.Millisecond)
	defer again.Stop()
	for running := true; running; {
		select {
		case out := <-ended:
			t.Log(out)
			running = false
		case <-again.C:
		}
		take()
	}
	take()
	if len(seen) != 40 || refused != 1 {
		t.Errorf("%d runs, %d refusals, want 40 and 1", len(seen), refused)
	}
	for command, n := range seen {
		if n != 1 {
			t.Errorf("%s: %d times", command, n)
		}
	}
}

// Attack: strange bytes in a command line, a directory or a variable make sudo write an entry that cannot be parsed,
// which would hide the entries after it.
func TestThreat_OddBytesInSudoLogHideNoLaterEntry(t *testing.T) {
	dir := t.TempDir()
	l := sudolog.Log{Path: filepath.Join(dir, "sudo.json"), Taken: filepath.Join(dir, "sudo-taken.json")}
	sudo := sudoHere(t, l, "/usr/bin/printf")
	sudo(`all=$(perl -e 'print map chr, 1..9, 11..255'); mkdir "/tmp/$$$(printf '\001\033\177\377')" && cd "/tmp/$$$(printf '\001\033\177\377')"
		sudo -n -u nobody /usr/bin/printf x "$all" >/dev/null
		sudo -n -u nobody "$all=x" /usr/bin/printf x; sudo -n -u nobody "/bin/$all" x; sudo -n -u nobody -D "$PWD" /usr/bin/printf x
		cd /; sudo -n -u nobody /usr/bin/printf last; rm -r /tmp/$$*`)
	text, _, err := l.Take()
	if err != nil {
		t.Fatal(err)
	}
	runs, err := sudolog.Parse(text)
	if err != nil || len(runs) < 3 || runs[len(runs)-1].Command != "/usr/bin/printf last" {
		t.Errorf("%v, %d entries of\n%q", err, len(runs), text)
	}
}
