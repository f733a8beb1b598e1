//go:build root

package sudorequest

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/recording/protocol"
	"pim-ssh/pam/recording/sealing"
	"pim-ssh/pam/system"
)

// commandHost is a host on which alice has logged in as postgres, under a grant for one command.
type commandHost struct {
	*serverHost
	t          *testing.T
	session    system.Cgroup
	recordings string // the socket that pim-record is given. It looks for ask.sock in the same directory.
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newCommandHost(t *testing.T, record policy.Record, text string) *commandHost {
	t.Helper()
	reader, err := signtest.NewAgeIdentity()
	must(t, err)
	s := newServerHost(t, func(doc *policy.Document) {
		doc.V = policy.Version
		role := doc.Roles["db-admin"]
		role.Record = record
		doc.Roles["db-admin"] = role
		if record != policy.RecordNone {
			doc.Recordings = &policy.Recordings{Recipients: []policy.Recipient{policy.Recipient(reader.Recipient().String())}, Keep: statement.Day}
		}
	}, func(c *agent.Config) { // The sealer does not run, but without one the agent refuses a required recording.
		c.Recorder, err = sealing.New(sealing.Config{Host: c.Ledger, Identity: c.Ledger.Enrolment().Identity, AgentDir: c.AgentDir,
			Socket: new(net.UnixListener), Clock: c.Clock, Log: c.Log})
		must(t, err)
	})

	d := s.m.Deployment
	request := d.SignRequest("alice", "db-admin", "db1", 600, d.Keys["alice"], func(r *statement.Request) {
		r.Command = statement.Command{Account: "postgres", Text: text}
	})
	granted := broker.Dossier{Request: request, Decisions: []statement.Proof{d.Approve("bob", request, nil)}}
	s.m.Clock.Pass(time.Since(s.m.Clock.Wall())) // advance the clock to when the request was signed
	s.m.StoreGrant(granted)
	s.agent.Reload()

	certificate := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(d.Certificate(granted, d.Keys["alice"], nil))))
	sshd := hosttest.NewCaller(t, 0, 0)
	wait.For(t, "the login", func() bool {
		return sshd.Ask(s.pam, &wire.Open{Service: "sshd", User: "postgres", AuthInfo: "publickey " + certificate}).Allow
	})
	unit, _ := s.m.Units.Cgroup(granted.Stem())
	return &commandHost{s, t, unit.Child(s.agent.Sessions()[0].Name()), filepath.Join(filepath.Dir(s.asks), "record.sock")}
}

// caller starts a process in the login's session.
func (h *commandHost) caller() *hosttest.Caller {
	h.t.Helper()
	c := hosttest.NewCaller(h.t, hosttest.PostgresUID, hosttest.PostgresUID)
	must(h.t, hosttest.MoveProcess(h.session, c.Cmd.Process.Pid))
	return c
}

// wantExit checks the exit status that the agent will report for the session.
func (h *commandHost) wantExit(want string) {
	h.t.Helper()
	got := "none"
	if exit := h.agent.Sessions()[0].Exit; exit != nil {
		got = strconv.Itoa(*exit)
	}
	if got != want {
		h.t.Errorf("the agent has the exit status %s, want %s", got, want)
	}
}

func TestAgentHandsOutApprovedCommandOnceWithItsRecordingMode(t *testing.T) {
	for record, want := range map[policy.Record]wire.Answer{
		policy.RecordNone:     {Allow: true, Text: "uptime"},
		policy.RecordOn:       {Allow: true, Text: "uptime", Record: "true"},
		policy.RecordRequired: {Allow: true, Text: "uptime", Record: "true", Seconds: 1},
	} {
		h := newCommandHost(t, record, "uptime")
		outside := hosttest.NewCaller(t, hosttest.PostgresUID, hosttest.PostgresUID)
		if got := outside.Ask(h.asks, &wire.Take{}); got.Allow || got.Seconds != 0 || !strings.Contains(got.Text, "not in a session") {
			t.Errorf("outside the session: got %+v, want a refusal which says that nothing ran", got)
		}
		launcher := h.caller()
		for range 2 { // it may have lost the first answer
			if got := launcher.Ask(h.asks, &wire.Take{}); got != want {
				t.Errorf("record %q: got %+v, want %+v", record, got, want)
			}
		}
		if got := h.caller().Ask(h.asks, &wire.Take{}); got.Allow || got.Seconds != 1 || !strings.Contains(got.Text, "only once") {
			t.Errorf("a second process: got %+v, want a refusal which says that the command has started", got)
		}

		h.reporter.Flush()
		ran := slices.DeleteFunc(h.m.Reports(), func(r statement.Report) bool { return r.What != statement.CommandRan })
		if len(ran) != 1 || ran[0].Command != "uptime" || ran[0].Account != "postgres" {
			t.Errorf("got the reports %+v, want one of uptime as postgres", ran)
		}
	}
}

func TestOnlyAValidExitStatusFromTheLauncherIsKept(t *testing.T) {
	h := newCommandHost(t, policy.RecordNone, "uptime")
	launcher := h.caller()
	launcher.Ask(h.asks, &wire.Take{})
	for _, status := range []string{"", "x", "-2", "256"} {
		if launcher.Ask(h.asks, &wire.Exited{Status: status}).Allow {
			t.Errorf("the status %q was accepted, want a refusal", status)
		}
	}
	if h.caller().Ask(h.asks, &wire.Exited{Status: "0"}).Allow {
		t.Error("another process's status was accepted, want a refusal")
	}
	h.wantExit("none")
	for _, status := range []string{"-1", "0", "255"} {
		if !launcher.Ask(h.asks, &wire.Exited{Status: status}).Allow {
			t.Errorf("the status %s was refused, want it accepted", status)
		}
		h.wantExit(status)
	}
}

// The remaining tests run the real pim-record against this server.

// outcome is what the ssh client receives. In an expected outcome, errors only has to be a substring of standard error,
// but "" means that standard error must be empty.
type outcome struct {
	code           int
	output, errors string
}

// launch runs pim-record in the login's session, as sshd would, and gives it the client's input.
func (h *commandHost) launch(input string, edits ...func(*exec.Cmd)) outcome {
	h.t.Helper()
	self, err := os.Executable()
	must(h.t, err)
	ctx, cancel := context.WithTimeout(h.t.Context(), time.Minute)
	defer cancel()

	// The shell waits for an empty line, which is sent once it is in the session.
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", `read -r _; exec "$@"`, "sh", self, "command", "--socket", h.recordings)
	cmd.Dir = "/"
	cmd.Env = []string{"USER=postgres", "HOME=/hidden", "PIM_SSH_HOME=/pg", "SHELL=/bin/false", "LC_SENT=1", "SSH_ORIGINAL_COMMAND=echo other"}
	cmd.WaitDelay = time.Minute
	var output, errors bytes.Buffer
	cmd.Stdout = &output
	cmd.Stderr = &errors
	for _, edit := range edits {
		edit(cmd)
	}
	in, err := cmd.StdinPipe()
	must(h.t, err)
	must(h.t, cmd.Start())
	must(h.t, hosttest.MoveProcess(h.session, cmd.Process.Pid))
	_, err = io.WriteString(in, "\n"+input)
	must(h.t, err)
	must(h.t, in.Close())
	_ = cmd.Wait() // the caller checks the exit code
	return outcome{cmd.ProcessState.ExitCode(), strings.TrimPrefix(output.String(), statement.CommandReady), errors.String()}
}

func (got outcome) want(t *testing.T, want outcome) {
	t.Helper()
	if got.code != want.code || got.output != want.output || !strings.Contains(got.errors, want.errors) ||
		(want.errors == "" && got.errors != "") {
		t.Errorf("got %#v, want %#v", got, want)
	}
}

// receive calls handle for the first recording, and sends its result to the returned channel.
func (h *commandHost) receive(handle func(*protocol.Receiver) string) <-chan string {
	l, err := net.Listen("unix", h.recordings)
	must(h.t, err)
	h.t.Cleanup(func() { l.Close() })
	result := make(chan string, 1)
	go func() {
		defer close(result)
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		if r, err := protocol.Receive(conn); err == nil {
			result <- handle(r)
			_, _ = io.Copy(io.Discard, conn)
		}
	}()
	return result
}

func TestLauncherPassesOnAndReportsTheExitStatus(t *testing.T) {
	for _, c := range []struct {
		text     string
		want     outcome
		reported string
	}{
		{"echo out; echo warning >&2; exit 3", outcome{3, "out\n", "warning\n"}, "3"},
		{"exit 125", outcome{statement.ExitOwn125, "", "exited with 125"}, "125"},
		{"kill -TERM $$", outcome{143, "", ""}, "143"},
	} {
		h := newCommandHost(t, policy.RecordNone, c.text)
		h.launch(statement.CommandStart).want(t, c.want)
		h.wantExit(c.reported)
	}
}

func TestLauncherGivesNoInputAndAFixedEnvironment(t *testing.T) {
	h := newCommandHost(t, policy.RecordNone, "cat; env | sort | xargs")
	h.launch(statement.CommandStart+"secret\n").want(t, outcome{0, "HOME=/pg LANG=C.UTF-8 LOGNAME=postgres " +
		"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin PWD=/ SHELL=/bin/sh USER=postgres\n", ""})
}

func TestApprovedCommandRunsOnlyOnceAndOnlyWhenTheAgentStartsIt(t *testing.T) {
	h := newCommandHost(t, policy.RecordNone, "echo ran")
	notStarted := outcome{statement.ExitNotRun, "", "the command was not started"}
	for _, input := range []string{"", "start", "echo other\n"} {
		h.launch(input).want(t, notStarted)
	}
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	must(t, err)
	defer full.Close()
	h.launch(statement.CommandStart, func(cmd *exec.Cmd) { cmd.Stdout = full }).want(t, notStarted)

	// A file in place of this directory keeps the agent from saving that the command starts, so it refuses.
	markers := h.m.AgentDir().Path("commands")
	must(t, os.WriteFile(markers, nil, 0o600))
	h.launch(statement.CommandStart).want(t, outcome{statement.ExitNotRun, "", "cannot save"})
	must(t, os.Remove(markers))

	h.launch(statement.CommandStart).want(t, outcome{0, "ran\n", ""})
	h.launch(statement.CommandStart).want(t, outcome{statement.ExitUnknown, "", "runs only once"})
	h.wantExit("0")
}

func TestApprovedCommandIsRecordedOnlyIfTheRoleSaysSo(t *testing.T) {
	for record, want := range map[policy.Record]string{policy.RecordNone: "", policy.RecordOn: "echo ran: ran\n", policy.RecordRequired: "echo ran: ran\n"} {
		h := newCommandHost(t, record, "echo ran")
		recorded := h.receive(func(r *protocol.Receiver) string {
			text := r.Hello.Begin.Command + ": "
			_ = r.Accept(0)
			for count := uint64(1); ; count++ {
				e, err := r.Next()
				_ = r.Ack(count)
				if err != nil || e.Kind == recording.KindEnd {
					return text
				}
				text += string(e.Data)
			}
		})
		h.launch(statement.CommandStart).want(t, outcome{0, "ran\n", ""})
		if want != "" {
			wait.For(t, "the recording", func() bool { return len(recorded) > 0 })
		}
		got := ""
		if len(recorded) > 0 {
			got = <-recorded
		}
		if got != want {
			t.Errorf("record %q: recorded %q, want %q", record, got, want)
		}
	}
}

func TestRecordingFailureStopsCommandOnlyIfRecordingIsRequired(t *testing.T) {
	refuse := func(r *protocol.Receiver) string { _ = r.Stop("the disk is full"); return "" }
	h := newCommandHost(t, policy.RecordOn, "echo ran")
	h.receive(refuse)
	if got := h.launch(statement.CommandStart); got.code != 0 || got.output != "ran\n" {
		t.Errorf("an optional recording: got %#v, want the command to run", got)
	}

	h = newCommandHost(t, policy.RecordRequired, "echo ran")
	h.receive(refuse)
	h.launch(statement.CommandStart).want(t, outcome{statement.ExitNotRun, "", "the disk is full"})
	h.wantExit(strconv.Itoa(statement.NotStarted))
}

func TestLauncherReportsUnknownExitStatusForInterruptedCommand(t *testing.T) {
	h := newCommandHost(t, policy.RecordRequired, "echo ran; exec tail -f /dev/null")
	h.receive(func(r *protocol.Receiver) string {
		_ = r.Accept(0)
		_, _ = r.Next()
		_ = r.Stop("the disk is full")
		return ""
	})
	if got := h.launch(statement.CommandStart); got.code != statement.ExitUnknown || !strings.Contains(got.errors, "the disk is full") {
		t.Errorf("got %#v, want exit code %d and the reason", got, statement.ExitUnknown)
	}
	h.wantExit("none")
}

// The first connection is closed without an answer, as by an agent that restarts.
func TestLauncherAsksAgainAfterALostConnection(t *testing.T) {
	h := newCommandHost(t, policy.RecordNone, "echo ran")
	must(t, os.Rename(h.asks, h.asks+".next"))
	l, err := net.Listen("unix", h.asks)
	must(t, err)
	defer l.Close()
	go func() {
		if conn, err := l.Accept(); err == nil {
			_ = os.Rename(h.asks+".next", h.asks) // if this fails, the command does not run
			conn.Close()
		}
	}()
	h.launch(statement.CommandStart).want(t, outcome{0, "ran\n", ""})
}
