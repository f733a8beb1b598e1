//go:build root

package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/protocol/recording"
)

// buildModule builds a PAM module around the real recorder.c.
var buildModule = sync.OnceValue(func() error {
	const module = "../../pam/module/"
	out, err := exec.Command("cc", "-shared", "-fPIC", "-I", module, `-DPIM_RECORD="`+shared+`/pim-record"`, "-o",
		filepath.Join(shared, "pam_recorder.so"), "testdata/pam_recorder.c", module+"recorder.c", module+"client.c", "-lpam").CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
})

const logSettings = "log_output, !log_stdout, !log_stderr, iolog_flush, !compress_io, ignore_iolog_errors, " +
	"iolog_dir=/run/pim-ssh/iolog, iolog_file=XXXXXX"

// sudoer is a workDir in which the account daemon may use the real sudo, in a separate mount namespace.
type sudoer struct{ *workDir }

func newSudoer(t *testing.T, moduleArgument, settings string) sudoer {
	d := newWorkDir(t)
	check(t, buildModule())
	_, err := os.ReadFile("../../pam/module/recorder.c") // read the file so that go test's cache notices when it changes
	check(t, err)
	stack := fmt.Sprintf("auth required pam_permit.so\naccount required pam_permit.so\nsession required %s/pam_recorder.so %s\n",
		shared, moduleArgument)
	d.put(t, "pam.d/sudo", stack)
	d.put(t, "pam.d/sudo-i", stack)
	d.put(t, "sudoers", "Defaults !fqdn, !syslog, env_editor, "+settings+"\ndaemon ALL=(ALL) NOPASSWD: ALL\n")
	return sudoer{d}
}

// sh returns a command that runs a script as daemon, without a terminal. ./small is a file system of 64 KiB. Afterwards
// it lists any I/O logs that sudo left behind, so that the test sees unexpected output.
func (s sudoer) sh(t *testing.T, script string) *exec.Cmd {
	cmd := s.command(t, "unshare", "--mount", "--uts", "sh", "-ec", `hostname localhost
		mount -t tmpfs none /run; mkdir -p /run/pim-ssh/iolog small; ln -s $PWD/record.sock /run/pim-ssh
		mount --bind pam.d /etc/pam.d; mount --bind sudoers /etc/sudoers; mount -t tmpfs -o size=64k none small
		[ ! -e passwd ] || mount --bind passwd /etc/passwd
		setpriv --reuid daemon --regid daemon --clear-groups bash -ec "$0"; ls /run/pim-ssh/iolog`, script)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "TERM=vt100"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

// onTerminal starts a script on a terminal, and returns the terminal's master.
func (s sudoer) onTerminal(t *testing.T, script string) (*os.File, *screen) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	check(t, err)
	fd := int(master.Fd())
	number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	check(t, err)
	check(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	check(t, unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 30, Col: 100}))
	slave, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	check(t, err)
	defer slave.Close()
	cmd := s.sh(t, script)
	cmd.Stdin = slave
	cmd.Stdout = slave
	cmd.Stderr = slave
	cmd.SysProcAttr.Setctty = true
	check(t, cmd.Start())
	t.Cleanup(func() {
		master.Close()
		_ = cmd.Wait()
	})
	shown := new(screen)
	go func() { _, _ = io.Copy(shown, master) }()
	return master, shown
}

func TestSudoRecordingOmitsAPasswordTypedWithoutEcho(t *testing.T) {
	s := newSudoer(t, "required", logSettings+", log_input, !log_stdin")
	terminal, shown := s.onTerminal(t, `sudo bash -c 'read -sp password: p; echo length ${#p}
		until [ "$(stty size)" = "40 120" ]; do sleep 0.01; done; echo resized; exit 3' || echo status $?`)
	shown.expect(t, "password:")
	fmt.Fprint(terminal, "hunter2\r")
	shown.expect(t, "length 7")
	check(t, unix.IoctlSetWinsize(int(terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 40, Col: 120}))
	shown.expect(t, "status 3")
	r := s.ended(t)
	if b := r.begin; b.Columns != 100 || b.Rows != 30 || b.Terminal != "vt100" || !strings.Contains(b.Command, "/bash -c 'read") {
		t.Errorf("it began with %+v", b)
	}
	r.want(t, recording.KindOutput, "password:length 7\r\nresized\r\n")
	r.want(t, recording.KindResize, "120x40")
	r.wantNowhere(t, "hunter2")
}

func TestSudoReadsKeyboardInputWhileOutputIsRedirected(t *testing.T) {
	s := newSudoer(t, "required", logSettings)
	terminal, shown := s.onTerminal(t, `sudo bash -c 'read -sp password: p; echo length ${#p}' >file; cat file`)
	shown.expect(t, "password:")
	fmt.Fprint(terminal, "hunter2\r")
	shown.expect(t, "length 7")
	s.ended(t).wantNowhere(t, "hunter2")
}

func TestSudoSaysThatItsRecorderWasKilled(t *testing.T) {
	s := newSudoer(t, "", logSettings)
	wantOutput(t, s.sh(t, `sudo sh -c 'for p in /proc/[0-9]*; do
		if [ $p/fd/1 -ef file ] && [ "$(cat $p/comm)" = pim-record ]; then kill -9 ${p#/proc/}; fi; done' >file || echo $?`),
		"pim-ssh: pim-record was killed; output may be missing\n1\n")
}

func TestRecordingDoesNotChangeHowSudosStandardStreamsBehave(t *testing.T) {
	for name, c := range map[string]struct{ script, want, input, output string }{
		"a piped script":      {`echo 'echo $((6*7))' | sudo -i sh | tail -1`, "42\n", "echo $((6*7))\n", "42\n"},
		"an exit code":        {`sudo sh -c 'exit 9' || echo $?`, "9\n", "", ""},
		"a slow reader":       {`seq 200000 >big; sudo cat big | dd bs=97 status=none | cmp - big`, "", "", "\n200000\n"},
		"a closed reader":     {`{ sudo yes || echo $? >status; } | head -1; cat status`, "y\n141\n", "", "y\n"},
		"a file, at once":     {`sudo seq 50000 >file; tail -1 file`, "50000\n", "", "\n50000\n"},
		"one file for both":   {`sudo sh -c 'echo 1; echo 2 >&2; echo 3' >file 2>&1; cat file`, "1\n2\n3\n", "", "1\n2\n3\n"},
		"much input":          {`seq 200000 >big; cat big | sudo cmp - big; sudo cmp - big <big`, "", "\n200000\n", ""},
		"a loop on a file":    {`seq 3 >list; while read x; do sudo echo $x; done <list`, "1\n2\n3\n", "", "3\n"},
		"a loop on a pipe":    {`seq 3 | while read x; do sudo echo $x; done`, "1\n2\n3\n", "", "3\n"},
		"a part of a file":    {`seq 3 >list; { sudo sh -c 'read x'; cat; } <list`, "2\n3\n", "1\n", ""},
		"a part of a pipe":    {`seq 3 | { sudo sh -c 'read x'; cat; }`, "2\n3\n", "1\n", ""},
		"sudo -b":             {`mkfifo go; { sudo -b cat go; echo late >go; } | cat`, "late\n", "", "late\n"},
		"a background child":  {`mkfifo go; { sudo sh -c 'cat go &'; echo late >go; } | cat`, "late\n", "", "late\n"},
		"a background reader": {`seq 9000 >list; sudo setsid -f tail -1 <list | cat`, "9000\n", "\n9000\n", "9000\n"},
		"sudoedit":            {`sudo mkdir d; sudo sh -c 'echo old >d/f'; EDITOR='sed -i s/old/new/' sudoedit d/f; cat d/f`, "new\n", "", ""},
		"a full disk": {`sudo head -c 70000 /dev/zero >small/file 2>errors || echo $?; cat errors`,
			"1\npim-ssh: cannot write for the command: no space left on device\n", "", "\x00"},
		"the caller's limits": {`(ulimit -S -n 40 -v 300000 -t 20; sudo echo limited)`, "limited\n", "", "limited\n"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSudoer(t, "required", logSettings)
			verify := func() {
				r := s.ended(t)
				r.want(t, recording.KindInput, c.input)
				r.want(t, recording.KindOutput, c.output)
				if got := r.text(recording.KindInput); c.input == "" && got != "" {
					t.Errorf("recorded %q, which no command read", got)
				}
			}
			wantOutput(t, s.sh(t, c.script), c.want)
			verify()
			_, shown := s.onTerminal(t, "rm -f go; sudo rm -rf d; { "+c.script+"; } >shown 2>&1 </dev/null; echo finished")
			shown.expect(t, "finished")
			if got := s.get("shown"); got != c.want {
				t.Errorf("with a terminal: got %q, want %q", got, c.want)
			}
			verify()
		})
	}
}

func TestSudoDoesNotConsumeUnreadInputFromSocket(t *testing.T) {
	s := newSudoer(t, "required", logSettings)
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	check(t, err)
	_, err = unix.Write(fds[0], []byte("1\n2\n"))
	check(t, err)
	check(t, unix.Close(fds[0]))
	cmd := s.sh(t, `sudo sh -c 'read x'; cat`)
	socket := os.NewFile(uintptr(fds[1]), "")
	defer socket.Close()
	cmd.Stdin = socket
	wantOutput(t, cmd, "2\n")
	s.ended(t).want(t, recording.KindInput, "1\n")
}

func TestRsyncUnderSudoIsLoggedWithoutFileContent(t *testing.T) {
	s := newSudoer(t, "required", logSettings)
	s.put(t, "file", "the file's content")
	wantOutput(t, s.sh(t, `rsync -e 'sh -c "shift; exec sudo $*" --' file h:copy; cat copy`), "the file's content")
	r := s.ended(t)
	r.wantNowhere(t, "content")
	if r.begin.Transfer != "rsync" {
		t.Errorf("it began with %+v", r.begin)
	}
}

func TestSudoRecordsOutputToNonControllingTerminal(t *testing.T) {
	s := newSudoer(t, "required", logSettings)
	_, shown := s.onTerminal(t, `setsid -w sudo echo detached`)
	shown.expect(t, "detached")
	s.ended(t).want(t, recording.KindOutput, "detached")
}

func TestSudoWithoutTerminalLoggingIsRefusedOrLeavesARecordingGap(t *testing.T) {
	s := newSudoer(t, "", "!log_output")
	_, shown := s.onTerminal(t, `sudo echo piped | cat`)
	shown.expect(t, "piped")
	r := s.ended(t)
	r.want(t, recording.KindGap, "terminal output is not recorded")
	r.want(t, recording.KindOutput, "piped")
	t.Run("required", func(t *testing.T) {
		s := newSudoer(t, "required", "!log_output")
		_, shown := s.onTerminal(t, `sudo touch ran || ls ran`)
		shown.expect(t, "refused: the role requires session recording, and recording cannot start: sudo is not logging")
		shown.expect(t, "No such file")
	})
}

func TestSudoContinuesWithoutAgentUnlessRecordingIsRequired(t *testing.T) {
	s := newSudoer(t, "", logSettings)
	check(t, os.Remove(s.socket))
	wantOutput(t, s.sh(t, `echo works | sudo cat`), "works\n")
	t.Run("required", func(t *testing.T) {
		s := newSudoer(t, "required", logSettings)
		_, shown := s.onTerminal(t, `sudo sh -c 'trap "" HUP TERM; echo $$ >pid; echo ready; exec sleep 600' || echo status $?`)
		shown.expect(t, "ready")
		s.stop("the spool is full")
		shown.expect(t, "pim-ssh: session ended: the role requires session recording, and recording has failed: the spool is full\r\nstatus 1")
		s.wantGone(t, "pid")
	})
}

// The recorder fails after it has removed the log's directory. sudo must not go on writing to the nameless files.
func TestSudoIOLogDoesNotFillRunDirectoryAfterRecorderFails(t *testing.T) {
	s := newSudoer(t, "", logSettings)
	s.put(t, "failing", "#!/bin/sh\nrm -r /run/pim-ssh/iolog/*\n")
	s.put(t, "check", `head -c 200000 /dev/zero | tr '\0' x; echo; echo "used $(df --output=used /run | tail -1 | tr -d ' ') KiB"`)
	check(t, os.Chmod(s.path("failing"), 0o755))
	_, shown := s.onTerminal(t, `sudo mount --bind failing `+shared+`/pim-record; sudo sh check`)
	shown.expect(t, " KiB")
	if _, used, _ := strings.Cut(shown.String(), "\nused "); !strings.HasPrefix(used, "0 KiB") {
		t.Errorf("/run holds %s", used)
	}
}

// The kernel clears a file's setuid bit when it is written, unless the writer has root's capabilities.
func TestRecordedSudoWritesToItsCallersFilesWithoutRootPrivileges(t *testing.T) {
	s := newSudoer(t, "required", logSettings)
	wantOutput(t, s.sh(t, `touch file; chmod 4755 file; sudo -u daemon echo text >>file; stat -c %a file; cat file`), "755\ntext\n")
	s.ended(t).want(t, recording.KindOutput, "text\n")
}

// The caller chooses sudo's output: here a socket whose reader asks the kernel who writes, as journald does.
func TestThreat_TheRecorderWritesNothingAsRoot(t *testing.T) {
	for name, c := range map[string]struct {
		line     string
		uid, gid uint32
	}{
		"it has an account":                  {"pim-record:x:871:872::/:/usr/sbin/nologin\n", 871, 872},
		"an upgrade has not created one yet": {"", 65534, 65534},
		"its account has uid 0":              {"pim-record:x:0:872::/:/usr/sbin/nologin\n", 65534, 65534},
		"its account has gid 0":              {"pim-record:x:871:0::/:/usr/sbin/nologin\n", 65534, 65534},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSudoer(t, "required", logSettings)
			s.put(t, "passwd", "root:x:0:0::/:/bin/sh\ndaemon:x:1:1::/:/bin/sh\nbin:x:2:2::/:/bin/sh\n"+c.line)
			fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
			check(t, err)
			defer unix.Close(fds[0])
			check(t, unix.SetsockoptInt(fds[0], unix.SOL_SOCKET, unix.SO_PASSCRED, 1))
			cmd := s.sh(t, `sudo -u bin echo chosen by the caller`)
			socket := os.NewFile(uintptr(fds[1]), "")
			defer socket.Close()
			cmd.Stdout = socket
			check(t, cmd.Run())
			data := make([]byte, 100)
			control := make([]byte, unix.CmsgSpace(unix.SizeofUcred))
			n, length, _, _, err := unix.Recvmsg(fds[0], data, control, unix.MSG_DONTWAIT)
			check(t, err)
			messages, err := unix.ParseSocketControlMessage(control[:length])
			check(t, err)
			sender, err := unix.ParseUnixCredentials(&messages[0])
			check(t, err)
			if sender.Uid != c.uid || sender.Gid != c.gid {
				t.Errorf("the kernel says that uid %d, gid %d wrote %q", sender.Uid, sender.Gid, data[:n])
			}
		})
	}
}

// The recorder waits for the command by a pipe that is full. With a larger one it would spin.
func TestSudoKeepsItsInputPipeSmall(t *testing.T) {
	s := newSudoer(t, "required", logSettings)
	s.put(t, "enlarge.pl", fmt.Sprintf(`fcntl(STDIN, %d, 1<<20) or die; select(undef, undef, undef, 0.01) while fcntl(STDIN, %d, 0) == 1<<20;
		print <STDIN>`, unix.F_SETPIPE_SZ, unix.F_GETPIPE_SZ))
	wantOutput(t, s.sh(t, `echo text | sudo perl enlarge.pl`), "text\n")
}
