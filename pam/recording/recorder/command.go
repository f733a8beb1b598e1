package recorder

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/module/wire"
)

// runCommand runs the approved command of this session's grant, and returns the session's exit status. It ignores what
// the client asked sshd to run.
func runCommand(o options) byte {
	err := awaitStart()
	var taken wire.Answer
	var input []byte
	if err == nil {
		taken, input, err = o.ask(&wire.Take{})
	}
	if err != nil {
		tellUser(err)
		return statement.ExitNotRun
	}
	if !taken.Allow {
		_ = writeAll(stderr, []byte(taken.Text+"\n"))
		if taken.Seconds == 1 {
			return statement.ExitUnknown
		}
		return statement.ExitNotRun
	}

	l := &login{shell: "/bin/sh", command: taken.Text, isCommand: true, isApproved: true, input: input}
	o.required = taken.Seconds == 1
	status, err := l.runConfined(o, taken.Record != "")
	if err != nil {
		tellUser(err)
		if l.hasRun.Load() {
			return statement.ExitUnknown
		}
		o.reportExit(statement.NotStarted)
		return statement.ExitNotRun
	}

	code := status.ExitStatus()
	if status.Signaled() {
		code = 128 + int(status.Signal())
	}
	o.reportExit(code)
	if code == statement.ExitNotRun {
		tellUser("the command exited with 125, which is passed on as 126")
		return statement.ExitOwn125
	}
	return byte(code)
}

// awaitStart waits until the client says to start. Nothing more is read from it.
func awaitStart() error {
	line := make([]byte, len(statement.CommandStart))
	err := writeAll(stdout, []byte(statement.CommandReady))
	if err == nil {
		_, err = io.ReadFull(os.Stdin, line)
	}
	if err != nil || string(line) != statement.CommandStart {
		return errors.New("the command was not started")
	}
	return nil
}

// runConfined runs the command in a fixed environment.
func (l *login) runConfined(o options, isRecorded bool) (syscall.WaitStatus, error) {
	account := os.Getenv("USER")
	fixed := map[string]string{"HOME": cmp.Or(os.Getenv("PIM_SSH_HOME"), "/"), "USER": account, "LOGNAME": account, "SHELL": l.shell,
		"LANG": "C.UTF-8", "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
	os.Clearenv()
	for name, value := range fixed {
		os.Setenv(name, value)
	}

	if isRecorded {
		return l.recordRun(o, recording.Begin{Command: l.command}, l.runOnPipes)
	}
	adoptOrphans()
	return l.runOnPipes()
}

// reportExit gives the agent the command's status, and prints what the command has left running. If that fails, the audit
// log says that the status is unknown.
func (o options) reportExit(status int) {
	if answer, _, _ := o.ask(&wire.Exited{Status: strconv.Itoa(status)}); answer.Text != "" {
		_ = writeAll(stderr, []byte(answer.Text+"\n"))
	}
}

// ask sends a question to the agent. It retries for some seconds, because the agent may be restarting, and serves only
// a few connections of an account at once.
func (o options) ask(q wire.Question) (answer wire.Answer, input []byte, err error) {
	for deadline := time.Now().Add(patience / 3); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		var conn net.Conn
		if conn, err = net.DialTimeout("unix", filepath.Join(filepath.Dir(o.socket), "ask.sock"), time.Second); err != nil {
			continue
		}
		if err = cmp.Or(conn.SetDeadline(deadline), wire.WriteQuestion(conn, q)); err == nil {
			answer, input, err = wire.ReadTaken(conn)
		}
		conn.Close()
		if err == nil {
			return answer, input, nil
		}
	}
	return answer, nil, fmt.Errorf("pim-hostd did not answer; ask an operator to run pim-hostd doctor on this host: %w", err)
}
