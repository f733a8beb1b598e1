//go:build root

package agent

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

func TestFailedAgentSocketQueryIsLoggedWithItsCause(t *testing.T) {
	const late, malformed = "ended before pim-hostd answered", "malformed or unauthorised"
	h := newManualHost(t, nil)
	for name, c := range map[string]struct {
		q    wire.Question
		then func(ours *Conn, theirs *Conn) error
		want string
	}{
		"an answered question": {&wire.Status{}, nil, ""},
		"no question":          {nil, func(_, c *Conn) error { return c.CloseWrite() }, late},
		"garbage": {nil, func(_, c *Conn) error {
			_, err := c.Write([]byte(strings.Repeat("\xff", 64)))
			return errors.Join(err, c.CloseWrite())
		}, malformed},
		"the other socket's question": {&wire.Principals{Account: "a", KeyType: "b", Certificate: "c", CA: "d"}, nil,
			malformed},
		"an unknown caller":           {nil, func(c, _ *Conn) error { c.FD = -1; return nil }, malformed},
		"a caller that does not read": {&wire.Status{}, func(_, c *Conn) error { return c.CloseRead() }, late},
		"a caller that has gone":      {sshdAccount("postgres"), func(_, c *Conn) error { return c.Close() }, late},
		"the close of a session":      {&wire.Close{}, func(_, c *Conn) error { return c.Close() }, ""},
	} {
		a, b := socketPair(t)
		ours, err := newConn(a)
		h.must(err)
		if c.q != nil {
			h.must(wire.WriteQuestion(b, c.q))
		}
		if c.then != nil {
			h.must(c.then(ours, &Conn{UnixConn: b}))
		}
		var log hosttest.Journal
		h.handler(t.Context(), &Listener{log: log.Logger()}, h.mayAskPAM)(ours)
		if got := log.String(); !strings.Contains(got, c.want) || (got == "") != (c.want == "") ||
			strings.Contains(got, "<nil>") {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
	h.wantLogged("msg=refused", 0) // nothing is decided for a caller that has gone
	if err := h.mayAskPrincipals(&wire.Principals{}, &system.Peer{}); err != nil {
		t.Errorf("root cannot diagnose a certificate: %v", err)
	}
}

func TestQueryFromAnExitedProcessCausesAWarningUnlessItClosesASession(t *testing.T) {
	const send = "import socket, sys; s = socket.socket(socket.AF_UNIX); s.connect(sys.argv[1]); s.sendall(sys.stdin.buffer.read())"
	h := newManualHost(t, nil)
	socket, err := Listen(filepath.Join(t.TempDir(), "s"), -1, 0o600)
	h.must(err)
	defer socket.Close()

	for q, wantWarning := range map[wire.Question]bool{&wire.Close{}: false, sshdAccount("postgres"): true} {
		var message bytes.Buffer
		h.must(wire.WriteQuestion(&message, q))
		caller := exec.Command("/usr/bin/python3", "-c", send, socket.Addr().String())
		caller.Stdin = &message
		h.must(caller.Run())

		accepted, err := socket.AcceptUnix()
		h.must(err)
		conn, err := newConn(accepted)
		h.must(err)
		var log hosttest.Journal
		h.handler(t.Context(), &Listener{log: log.Logger()}, h.mayAskPAM)(conn)
		h.must(conn.Close())
		if got := log.String(); (got != "") != wantWarning {
			t.Errorf("%T: the log has %q", q, got)
		}
	}
}

func TestCallerThatHalfClosesItsConnectionCountsAsFinishedNotGone(t *testing.T) {
	ours, theirs := socketPair(t)
	c, err := newConn(ours)
	if err != nil || c.isClosed() {
		t.Fatalf("closed at once: %v", err)
	}
	if err := theirs.CloseWrite(); err != nil || !c.isClosed() || c.isAbandoned() {
		t.Errorf("after its last message: %v", err)
	}
}

// listen answers PAM's questions on a socket, without running the agent's loop. stop closes the socket and waits for
// all handlers.
func (h *manualHost) listen(edit func(*Listener)) (path string, stop func()) {
	path = filepath.Join(h.m.Dir, "s")
	socket, err := Listen(path, -1, 0o600)
	h.must(err)
	l := NewListener(socket, h.clock, h.log)
	edit(l)
	ctx, cancel := context.WithCancel(h.t.Context())
	served := make(chan error)
	go func() { served <- l.Serve(ctx, h.handler(ctx, l, h.mayAskPAM)) }()
	return path, func() { cancel(); h.must(<-served) }
}

func TestRootAndSSHDAreStillServedWhenOtherUsersOverloadTheAgent(t *testing.T) {
	h := newManualHost(t, nil)
	h.status = func() string { return "ready" }
	path, stop := h.listen(func(l *Listener) {
		l.shares.All = nil // no slot is ever free
		l.clock.After = func(time.Duration) <-chan time.Time { return time.After(0) }
	})
	defer stop()
	for uid, want := range map[int]string{0: "ready", hosttest.HelperUID: "ready", hosttest.AliceUID: ""} {
		if got := hosttest.NewCaller(t, uid, 0).Ask(path, &wire.Status{}); got.Text != want {
			t.Errorf("uid %d: %+v", uid, got)
		}
	}
}

func TestAllowedLoginAndSudoSessionsAreSavedToDisk(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grant("alice", "db-admin", 600)
	path, stop := h.listen(func(*Listener) {})
	hosttest.NewCaller(t, 0, 0).Ask(path, h.loginWith("postgres", d))
	hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(path, sudoAccount("alice"))
	stop()
	if files, err := os.ReadDir(h.sessions.dir); len(files) != 2 {
		t.Errorf("%v, %v\n%s", files, err, h.m.Log)
	}
}

// The PAM module waits for this answer if sudo's command has left processes running.
func TestAgentRepliesToSessionCloseIfPAMModuleIsWaiting(t *testing.T) {
	h := newManualHost(t, nil)
	ours, module := socketPair(t)
	conn, err := newConn(ours)
	h.must(err)
	h.must(wire.WriteQuestion(module, &wire.Close{Service: "sudo", User: "postgres", RUser: "alice"}))

	_, err = h.answerQuestion(t.Context(), conn, h.mayAskPAM)
	h.must(err)
	h.must(conn.Close())
	if _, err := wire.ReadAnswer(module); err != nil {
		t.Errorf("the PAM module gets no answer: %v", err)
	}
}
