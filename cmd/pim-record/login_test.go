//go:build root

package main

import (
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/protocol/recording"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/recording/protocol"
)

func TestInteractiveSessionWorksAndOmitsPasswordFromRecording(t *testing.T) {
	h := newHost(t, "")
	h.put(t, ".bash_profile", "echo profile of $0\nPS1='ready> '\n")
	s := h.openTerminal(t)
	check(t, s.Shell())
	s.enter(t, "", "pim-ssh: this session is recorded\r\n")
	s.enter(t, "", "ready> ")
	s.enter(t, "[ $(tty) = $SSH_TTY ] && echo size $(stty size)\r", "size 30 100")
	check(t, s.WindowChange(40, 120))
	s.enter(t, "until [ \"$(stty size)\" = '40 120' ]; do sleep 0.01; done; echo re''sized\r", "resized")
	s.enter(t, "read -sp \"pass\"'word: ' p; echo length ${#p}\r", "password: ")
	s.enter(t, "hunter2\r", "length 7")
	s.enter(t, "sh -c 'echo sle\"\"eps; exec sleep 600'\r", "sleeps")
	s.enter(t, "\x1a", "Stopped")
	s.enter(t, "kill -9 %1; wait; PS1='status $? > '; sh -c 'echo ag\"\"ain; exec sleep 600'\r", "again")
	s.enter(t, "\x03", "status 130 > ")
	s.enter(t, "exit 7\r", "logout")
	if got := s.outcome(t); got != "7" {
		t.Errorf("the shell ended with %s", got)
	}
	r := h.ended(t)
	if want := (recording.Begin{Columns: 100, Rows: 30, Terminal: "vt100"}); r.begin != want {
		t.Errorf("got %+v, want %+v", r.begin, want)
	}
	if _, shown, _ := strings.Cut(s.screen.String(), "is recorded\r\n"); r.text(recording.KindOutput) != shown {
		t.Errorf("recorded %q, shown %q", r.text(recording.KindOutput), shown)
	}
	r.want(t, recording.KindOutput, "profile of -bash")
	r.want(t, recording.KindResize, "120x40")
	r.want(t, recording.KindEnd, `{"status":7}`)
	r.wantNowhere(t, "hunter2")
}

func TestHangUpReachesTheCommand(t *testing.T) {
	for name, hangUp := range map[string]func(*testing.T, *session){
		"the connection is lost": func(_ *testing.T, s *session) { s.client.Close() },
		"the recorder gets SIGHUP": func(t *testing.T, s *session) {
			s.enter(t, "\r", "last words")
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, "")
			s := h.openTerminal(t)
			check(t, s.Start(`trap 'echo yes >$D/hup; echo last words; exit' HUP; echo ready; read && kill -HUP $PPID; `+
				`while :; do sleep 0.05; done`))
			s.screen.expect(t, "ready")
			hangUp(t, s)
			wait.For(t, "SIGHUP", func() bool { return h.get("hup") != "" })
			h.ended(t)
		})
	}
}

func TestTypeAheadInputAndEOFReachCommandOnTerminal(t *testing.T) {
	h := newHost(t, "")
	wantOutput(t, h.sh(t, `printf 'one\ntwo\004\004' | ssh -tt h 'cat >$D/typed' >/dev/null 2>&1; cat typed`), "one\ntwo")
}

func TestRecordedTerminalDeliversAllOutputAndLeavesNohupJobsRunning(t *testing.T) {
	h := newHost(t, "--required")
	wantOutput(t, h.sh(t, `mkfifo go; ssh -tt h 'trap "" HUP; nohup cat $D/go >$D/after 2>&1 & stty -onlcr; seq 100000' 2>/dev/null |
		cmp - <(seq 100000); echo alive >go`), "")
	wait.For(t, "the background job", func() bool { return strings.Contains(h.get("after"), "alive") })
	h.ended(t).want(t, recording.KindOutput, "\n99999\n100000\n")
}

func TestCommandRunsAsUnderPlainSSHD(t *testing.T) {
	h := newHost(t, "")
	h.put(t, ".bashrc", "echo bashrc\n")
	const command = `cat; echo $0 $SHLVL ${HOME/$D/home} ${SSH_ORIGINAL_COMMAND-}${PIM_SSH_HOME-}; ls /proc/$$/fd; echo oops >&2`
	wantOutput(t, h.sh(t, "echo in | ssh h '"+command+"' 2>errors; cat errors"), "bashrc\nin\nbash 1 home\n0\n1\n2\noops\n")
	r := h.ended(t)
	if r.begin != (recording.Begin{Command: command}) {
		t.Errorf("it began with %+v", r.begin)
	}
	r.want(t, recording.KindInput, "in\n")
	r.want(t, recording.KindOutput, "bashrc\nin\n")
	r.want(t, recording.KindError, "oops\n")
}

func TestPipedScriptIsRecorded(t *testing.T) {
	h := newHost(t, "")
	wantOutput(t, h.sh(t, `echo 'echo $((6*7))' | ssh -T h`), "42\n")
	r := h.ended(t)
	r.want(t, recording.KindInput, "echo $((6*7))\n")
	r.want(t, recording.KindOutput, "42\n")
}

func TestExitCodesAndSignalsPassThrough(t *testing.T) {
	for command, want := range map[string][2]string{
		"exit 255":      {"255", `{"status":255}`},
		"kill -KILL $$": {"KILL", `{"signal":"SIGKILL"}`},
		"kill -PIPE $$": {"PIPE", `{"signal":"SIGPIPE"}`},
		"kill -TERM 0":  {"TERM", `{"signal":"SIGTERM"}`},

		"ulimit -c 0; kill -SEGV $$":       {"SEGV", `{"signal":"SIGSEGV"}`},
		"kill -USR1 $PPID; exec sleep 600": {"USR1", `{"signal":"SIGUSR1"}`},
	} {
		t.Run(command, func(t *testing.T) {
			h := newHost(t, "")
			for _, s := range []*session{h.open(t), h.openTerminal(t)} {
				check(t, s.Start(command))
				if got := s.outcome(t); got != want[0] {
					t.Errorf("got %s, want %s: %s", got, want[0], &s.screen)
				}
				h.ended(t).want(t, recording.KindEnd, want[1])
			}
		})
	}
}

func TestPipesBehaveAsUnderPlainSSHD(t *testing.T) {
	for name, c := range map[string]struct{ script, want string }{
		"a slow reader gets every byte": {
			`head -c 3000000 /dev/urandom >big; ssh h 'cat $D/big' | dd bs=97 status=none | cmp - big`, ""},
		"every byte of input arrives": {
			`head -c 3000000 /dev/urandom >big; ssh h 'dd bs=97 status=none | cmp - $D/big' <big`, ""},
		"a closed reader causes SIGPIPE": {
			`ssh h 'yes; echo $? >$D/status' | head -1; cat status`, "y\n141\n"},
		"a command need not read its input": {`yes | ssh h 'echo done'`, "done\n"},
		"input may stay open":               {`mkfifo in; ssh h 'echo done' <>in`, "done\n"},
		"output ends before the command": {
			`mkfifo in; ssh h 'echo early; exec >&-; read; echo $REPLY >$D/late' <>in | { read; echo $REPLY >in; cat; }; cat late`, "early\n"},
		"a background child with the output keeps the session": {
			`ssh h '(while [ -e /proc/$$ ]; do sleep 0.01; done; echo late) & exit 3' || echo $?`, "late\n3\n"},
		"a background child without it does not": {
			`mkfifo go back; ssh h 'nohup sh -c "cat $D/go >$D/back" >/dev/null 2>&1 &'; echo alive >go & cat back`, "alive\n"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, "")
			wantOutput(t, h.sh(t, c.script), c.want)
			h.ended(t)
		})
	}
}

func TestOutputAfterRateLimitedFloodIsStillRecorded(t *testing.T) {
	h := newHost(t, "--required")
	wantOutput(t, h.sh(t, `echo 'head -c 30M /dev/zero; echo afterwards' | ssh -T h | wc -c`), "31457291\n")
	r := h.ended(t)
	r.want(t, recording.KindGap, "rate limit")
	r.want(t, recording.KindOutput, "afterwards\n")
	if got := len(r.text(recording.KindOutput)); got > protocol.Burst {
		t.Errorf("recorded %d bytes", got)
	}
}

func TestLoginWithoutAgentIsRefusedOnlyIfRecordingIsRequired(t *testing.T) {
	h := newHost(t, "")
	check(t, os.Remove(h.socket))
	wantOutput(t, h.sh(t, `ssh h echo works`), "works\n")
	t.Run("required", func(t *testing.T) {
		h := newHost(t, "--required")
		h.stop("the spool is full")
		wantOutput(t, h.sh(t, `ssh h 'touch $D/ran' || echo $?; test ! -e ran`),
			"pim-ssh: refused: the role requires session recording, and recording cannot start: the spool is full\n125\n")
	})
}

func TestRecordingFailureEndsSessionOnlyIfRecordingIsRequired(t *testing.T) {
	h := newHost(t, "")
	s := h.open(t)
	check(t, s.Start("cat"))
	s.enter(t, "before\n", "before")
	h.stop("the spool is full")
	s.enter(t, "after\n", "after")
	t.Run("required", func(t *testing.T) {
		h := newHost(t, "--required")
		s := h.openTerminal(t)
		check(t, s.Start(`trap "" HUP; set -m; sleep 600 & echo $! >$D/job; echo ready; wait`))
		s.screen.expect(t, "ready")
		h.stop("the spool is full")
		if got := s.outcome(t); got != "125" {
			t.Errorf("it ended with %s", got)
		}
		s.screen.expect(t, "pim-ssh: session ended: the role requires session recording, and recording has failed: the spool is full\r\n")
		h.wantGone(t, "job")
	})
}

const oddName = `-it's "$(odd)"; *é`

func TestFileTransfersAreLoggedWithoutTheirContent(t *testing.T) {
	const content = "the file's content"
	for name, c := range map[string]struct{ script, kind, note string }{
		"scp by sftp": {`scp -q ./"$N" h:$D/far/; scp -q "h:$D/far/-it*" back/`, "sftp", "bytes read 18 written 0"},
		"scp's own":   {`scp -qO ./"$N" h:'~/far/'; scp -qOT h:'$D/{far,far}/*' back/`, "scp", oddName[len(oddName)-2:]},
		"sftp":        {`echo "put ./-it* $D/far" | sftp -b- h >/dev/null; cp far/* back; [ $(stat -c %a far/*) = 640 ]`, "sftp", "written 18"},
		"sftp-server": {`echo "put ./-it* $D/back" | sftp -s /usr/lib/openssh/sftp-server -b- h >/dev/null`, "sftp", "written 18"},
		"rsync":       {`rsync -a ./"$N" "h:$D/far/$N"; rsync -a "h:$D/far/$N" back/`, "rsync", ""},
		"rsync -s":    {`rsync -as ./"$N" "h:$D/far/$N"; rsync -as h:$D/far/ back/`, "rsync", ""},
		"git, to and fro": {`git init -qb main; git add ./"$N"; git -c user.name=a -c user.email=a@b commit -qmm
			git init -qb main --bare "far/$N"; git push -q "h:$D/far/$N" main
			git archive --remote "h:$D/far/$N" main >/dev/null; git clone -q "h:$D/far/$N" back`, "git", ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, "--required")
			h.put(t, oddName, content)
			cmd := h.sh(t, "mkdir far back\n"+c.script+"\ncat back/\"$N\"")
			cmd.Env = append(cmd.Env, "N="+oddName)
			wantOutput(t, cmd, content)
			h.ended(t).want(t, recording.KindNote, c.note)
			for _, r := range h.recordings {
				if r.begin.Transfer != c.kind || r.text(recording.KindInput)+r.text(recording.KindOutput) != "" {
					t.Errorf("%+v has the input %q and the output %q", r.begin, r.text(recording.KindInput), r.text(recording.KindOutput))
				}
			}
		})
	}
}

func TestSCPUsesBashrcUmaskButBashrcCannotReadItsInput(t *testing.T) {
	h := newHost(t, "")
	h.put(t, ".bashrc", "umask 077; cd; cat >stolen; echo from bashrc; sleep 600 >/dev/null 2>&1 & echo $! >job\n")
	h.put(t, "file", "content")
	wantOutput(t, h.sh(t, `scp -O file h:copy; kill $(cat job); stat -c %a copy; cat stolen`), "from bashrc\n600\n")
	h.ended(t).want(t, recording.KindError, "from bashrc")
}

func TestFileTransferDoesNotBypassRestrictedShell(t *testing.T) {
	d := newWorkDir(t)
	cmd := d.command(t, "sh", "-c", `../pim-record login --socket record.sock`)
	cmd.Env = []string{"SHELL=/bin/echo", "SSH_ORIGINAL_COMMAND=scp -t ."}
	wantOutput(t, cmd, "-c scp -t .\n")
	d.ended(t).want(t, recording.KindNote, "recorded as an ordinary command")
}

func TestSFTPStillLogsToSyslog(t *testing.T) {
	d := newWorkDir(t)
	log, err := net.ListenPacket("unixgram", d.path("log"))
	check(t, err)
	defer log.Close()
	cmd := d.command(t, "unshare", "--mount", "sh", "-ec", `mkdir -p dev/shm; for f in null log; do touch dev/$f; done
		mount --bind /dev/shm dev/shm # the test's programs may be there
		mount --bind /dev/null dev/null; mount --bind log dev/log; mount --rbind dev /dev; ../pim-record login --socket record.sock`)
	cmd.Env = []string{"PATH=/usr/bin:/bin", "SSH_ORIGINAL_COMMAND=internal-sftp -f LOCAL3 -l INFO"}
	wantOutput(t, cmd, "")
	line := make([]byte, 1024)
	check(t, log.SetDeadline(time.Now().Add(limit)))
	n, _, err := log.ReadFrom(line)
	if got := string(line[:n]); err != nil || !strings.HasPrefix(got, "<158>") || !strings.Contains(got, "session opened") {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestCommandsDisguisedAsFileTransfersAreFullyRecorded(t *testing.T) {
	for name, c := range map[string]struct{ bashrc, command string }{
		"a second command":          {"", `rsync --server --version >/dev/null 2>&1 </dev/null; bash`},
		"a substitution":            {"", `scp -f $(bash >&2) </dev/null`},
		"a program of that name":    {"cp /bin/bash ~/rsync; echo exec bash >~/s; cd", `./rsync s --server`},
		"a .bashrc that takes over": {"[ -e /proc/$$/fd/3 ] && exit; exec sh", `scp -t .`},
		"a .bashrc that answers":    {`printf() { builtin printf '\0%s' / bash; }; scp() { bash; }`, `scp -t .`},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, "")
			h.put(t, ".bashrc", c.bashrc)
			s := h.open(t)
			check(t, s.Start(c.command))
			s.enter(t, "echo hid''den; exit\n", "hidden")
			s.keys.Close()
			h.ended(t).want(t, recording.KindInput, "echo hid''den")
		})
	}
}

func TestInvalidInvocationPrintsUsageError(t *testing.T) {
	d := newWorkDir(t)
	wantOutput(t, d.command(t, "sh", "-c", `../pim-record login now || echo $?; ../pim-record sudo || echo $?`),
		"usage: pim-record login|sudo [--required] [--socket PATH]; sshd and sudo start it; see pim-record(8)\n2\n"+
			"pim-ssh: pim-record sudo can only be started by pam_pim.so; see pim-record(8)\n125\n")
}

// The agent takes a process that does not descend from a recorder for one that has outlived its own.
func TestRecorderAdoptsAndReapsOrphans(t *testing.T) {
	h := newHost(t, "")
	wantOutput(t, h.sh(t, `ssh h 'orphan=$(sleep 600 >/dev/null & echo $!); read _ _ _ parent _ </proc/$orphan/stat; kill $orphan
		while [ -e /proc/$orphan ]; do sleep 0.01; done; [ $parent = $PPID ] && echo adopted; exit 3' || echo $?`), "adopted\n3\n")
}
