package sudolog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
)

func TestParserReadsEveryLogFormatThatSudoWrites(t *testing.T) {
	entry := func(kind, command, args string) string {
		return `"` + kind + `": {"uuid": "x", "server_time": {"seconds": 12, "nanoseconds": 5, "iso8601": "z"}, "submit_time": {"seconds": 11, "nanoseconds": 4},
			"submituser": "alice", "command": "` + command + `", "runuser": "postgres", "runargv": [` + args + `], "runenv": ["SECRET=hunter2"]}`
	}
	for sentence, c := range map[string]struct {
		text string
		want []string
		bad  bool
	}{
		"nothing": {"", nil, false},
		"one object whose names repeat": {"{" + entry("accept", "/bin/id", `"id"`) + ",\n" +
			entry("accept", "/bin/ls", `"ls", "-l"`) + "\n}\n", []string{"/bin/id", "/bin/ls -l"}, false},
		"an object for each entry": {"{" + entry("accept", "/bin/id", `"id"`) + "}\n{" +
			entry("accept", "/bin/ls", `"ls"`) + "}\n", []string{"/bin/id", "/bin/ls"}, false},
		"a kind that nobody knows": {"{" + entry("exit", "/bin/id", `"id"`) + "," +
			entry("accept", "/bin/ls", `"ls"`) + "}", []string{"/bin/ls"}, false},
		"newlines and escapes stay in one word": {"{" +
			entry("accept", "/bin/sh", `"sh", "-c", "a\nb\u001b[31m \"q\" `+"\xff"+`\u202e"`) + "}",
			[]string{`/bin/sh -c "a\nb\x1b[31m \"q\" ` + "\ufffd" + `\u202e"`}, false},
		"two words are not one with a space": {"{" + entry("accept", "/bin/sh", `"sh", "a b", "c", ""`) + "}",
			[]string{`/bin/sh "a b" c ""`}, false},
		"an entry inside an argument": {"{" +
			entry("accept", "/bin/sh", `"sh", "}, \"accept\": {\"command\": \"/bin/forged\"}"`) + "}",
			[]string{`/bin/sh "}, \"accept\": {\"command\": \"/bin/forged\"}"`}, false},
		"what was written before a torn end": {"{" + entry("accept", "/bin/id", `"id"`) +
			`, "accept": {"submituser": "ali`, []string{"/bin/id"}, true},
		"an end that nobody wrote": {"{" + entry("accept", "/bin/id", `"id"`), []string{"/bin/id"},
			true},
		"rubbish": {"sudo: hello", nil, true},
		"a very long command is cut, and says so": {"{" +
			entry("accept", "/bin/sh", `"sh", "`+strings.Repeat("é", 4000)+`"`) + "}",
			[]string{text.Shorten(`/bin/sh "`+strings.Repeat("é", 2000), text.MaxCommandLine)}, false},
	} {
		t.Run(sentence, func(t *testing.T) {
			runs, err := Parse([]byte(c.text))
			if (err != nil) != c.bad {
				t.Errorf("error %v, want one: %v", err, c.bad)
			}
			var got []string
			for _, r := range runs {
				got = append(got, r.Command)
				if r.Caller != "alice" || r.RunAs != "postgres" || r.Started.Unix() != 11 ||
					r.Logged.Nanosecond() != 5 || !r.Accepted || len(r.Command) > text.MaxCommandLine {
					t.Errorf("read as %+v", r)
				}
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestSudoLogIsReadAgainIfTheAgentWasKilledWhileProcessingIt(t *testing.T) {
	dir := t.TempDir()
	l := Log{Path: filepath.Join(dir, "sudo.json"), Taken: filepath.Join(dir, "sudo-taken.json")}
	if err := os.WriteFile(l.Path, []byte("{one}"), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second after a death
		if text, _, err := l.Take(); err != nil || string(text) != "{one}" {
			t.Fatalf("%q, %v", text, err)
		}
		if err := os.WriteFile(l.Path, []byte("{two}"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.RemoveTaken(); err != nil {
		t.Fatal(err)
	}
	if text, _, err := l.Take(); err != nil || string(text) != "{two}" {
		t.Errorf("%q, %v", text, err)
	}
}

func TestReadingSudosLogIsLimitedInSizeAndFollowsNoSymlink(t *testing.T) {
	dir := t.TempDir()
	l := Log{Path: filepath.Join(dir, "sudo.json"), Taken: filepath.Join(dir, "sudo-taken.json")}
	if err := os.WriteFile(l.Path, make([]byte, maxTaken+77), 0o600); err != nil {
		t.Fatal(err)
	}
	if text, lost, err := l.Take(); err != nil || len(text) != maxTaken || lost != 77 {
		t.Errorf("%d bytes, %d lost, %v", len(text), lost, err)
	}
	if err := l.RemoveTaken(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(l.Path); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("/etc/shadow", l.Path); err != nil {
		t.Fatal(err)
	}
	if text, _, err := l.Take(); err == nil {
		t.Errorf("followed: %q", text)
	}
}

// Attack: the reason that sudo logs for a refusal may be as long as a command line, and the agent remembers a
// thousand of them.
func TestThreat_LongRefusalIsShortened(t *testing.T) {
	runs, err := Parse([]byte(`{"reject": {"submituser": "alice", "reason": "` + strings.Repeat("NAME ", 1<<18) +
		`"}}`))
	if err != nil || len(runs) != 1 || len(runs[0].Reason) > statement.MaxReason {
		t.Errorf("%d entries, %d bytes, %v", len(runs), len(runs[0].Reason), err)
	}
}

// The reasons are those of sudo 1.9.13.
func TestSudosWarningsAreNotRefusals(t *testing.T) {
	for reason, want := range map[string]int{
		"unable to write to I/O log file: No space left on device":                    0,
		"/run/pim-ssh/iolog/nGG9Qt: Read-only file system":                            0,
		"unable to resolve host db1: Name or service not known":                       0,
		"sorry, you are not allowed to set the following environment variables: LD_X": 1,
		"user not allowed to change directory to /unable to write to I/O log file":    1,
	} {
		if entries, err := Parse([]byte(`{"alert": {"reason": "` + reason + `"}}`)); err != nil || len(entries) != want {
			t.Errorf("%s: %d entries, %v", reason, len(entries), err)
		}
	}
}
