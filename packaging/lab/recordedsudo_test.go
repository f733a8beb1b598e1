//go:build lab && slow

package lab

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// sudoScripts are typical uses of sudo. Each has its expected output, and may have text to look for in its recording.
var sudoScripts = map[string]struct{ script, prints, recorded string }{
	"a piped script":     {`echo 'echo login$((6*7))' | sudo -i | tail -1`, "login42\n", "login42"},
	"an exit code":       {`sudo sh -c 'exit 9' || echo $?`, "9\n", ""},
	"a slow reader":      {`seq 100000 >big; sudo cat big | dd bs=97 status=none | cmp - big`, "", "99999"},
	"a closed reader":    {`{ sudo yes || echo $? >status; } | head -1; cat status`, "y\n141\n", ""},
	"a file, at once":    {`sudo seq -f file%g 5000 >file; tail -1 file`, "file5000\n", "file5000"},
	"a loop":             {`seq 3 >list; while read x; do sudo echo $x; done <list`, "1\n2\n3\n", ""},
	"a part of a pipe":   {`seq -f part%g 3 | { sudo sh -c 'read x'; cat; }`, "part2\npart3\n", "part1"},
	"sudo -b":            {`mkfifo go; { sudo -b cat go; echo behind >go; } | cat`, "behind\n", "behind"},
	"a background child": {`mkfifo go; { sudo sh -c 'trap "" HUP; cat go &' 2>/dev/null; echo orphan >go; } | cat`, "orphan\n", "orphan"},
	"sudoedit":           {`sudo sh -c 'echo old >/root/f'; EDITOR='sed -i s/old/new/' sudoedit /root/f; sudo cat /root/f`, "new\n", ""},
	"a full disk": {`sudo echo lost >/dev/full 2>errors || echo $?; grep -o 'no space left' errors`,
		"1\nno space left\n", ""},
}

// Debian 12 has sudo 1.9.13, and Debian 13 has 1.9.16.
func TestRecordingSudoDoesNotAlterStdinStdoutOrStderr(t *testing.T) {
	labtest.InstallTrees(t)
	parallel(t)
	s := fullLab{labtest.Up(t, "--trixie", "web1")}
	for _, host := range []string{"db1", "web1"} {
		grant := s.grant(t, "alice", "recorded@"+host, "30m", "bob")
		s.awaitSuccess(t, host, "alice", "sudo -n true")
		words := []string{"typed42", "length 7"}
		for name, c := range sudoScripts {
			words = append(words, c.recorded)
			script := "cd $(mktemp -d); { " + c.script + "; } >shown </dev/null; cat shown"
			if got := s.ExecAs(t, host, "alice", "bash", "-c", script); got.Out+got.Err != c.prints {
				t.Errorf("%s, %s: got %+v, want %q", host, name, got, c.prints)
			}
			got := s.BeginLab(t, "exec", host, "--as", "alice", "-t", "--", "bash", "-c", script).Wait(t, time.Minute)
			if shown := strings.ReplaceAll(got.Out, "\r", ""); !strings.HasSuffix(shown, c.prints) || got.Code != 0 {
				t.Errorf("%s, %s, on a terminal: got %+v, want %q", host, name, got, c.prints)
			}
		}
		shell := s.BeginLab(t, "exec", host, "--as", "alice", "-t", "--", "sudo", "-i")
		shell.Expect(t, "root@"+host, time.Minute)
		shell.Type(t, `echo typed$((6*7)); read -sp pass''word: p; echo length ${#p}; exit 3`)
		shell.Expect(t, "password:", time.Minute)
		shell.Type(t, "hunter2")
		shell.Wait(t, time.Minute).Want(t, 3)

		wait.Within(t, "the recorders on "+host+" to exit", time.Minute, func() bool {
			return s.Exec(t, host, "sh", "-c", "cat /proc/[0-9]*/comm | grep -qx pim-record").Code != 0
		})
		if left := s.Exec(t, host, "ls", "/run/pim-ssh/iolog").Want(t, 0); left.Out != "" {
			t.Errorf("%s keeps logs of sudo: %s", host, left.Out)
		}
		var played labtest.Result
		missing := func(word string) bool { return !strings.Contains(played.Out, word) }
		if !wait.Poll(time.Minute, func() bool {
			played = s.pim(t, "frank", "audit", "play", grant, "--identity", "recordings.key", "--text")
			return played.Code == 0 && !slices.ContainsFunc(words, missing)
		}) || !missing("hunter2") {
			t.Errorf("%s: play exits with %d, lacks %q or shows the password:\n%.2000s", host, played.Code,
				slices.DeleteFunc(words, func(word string) bool { return !missing(word) }), played.Err)
		}
	}
}
