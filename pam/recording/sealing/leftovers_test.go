//go:build root

package sealing

import (
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/system"
)

// job and terminal are shell commands that leave sleep running in the background, without and with its own terminal.
// The other constants are the resulting messages.
const (
	job      = "nohup sleep 600 >/dev/null 2>&1 &"
	terminal = "setsid script -qc 'exec sleep 600' /dev/null >/dev/null &"

	leftJob      = "processes kept running, unrecorded, after the recording ended: sleep"
	leftTerminal = "a terminal and its processes kept running, unrecorded, after the recording ended: script, sleep"
	endedLine    = "ending a session: its role requires recording, and a terminal outlived"
)

// sleeps counts the processes of the session that run sleep.
func (r *run) sleeps() (n int) {
	for _, p := range system.ProcessesIn(r.cgroup()) {
		if p.Name == "sleep" {
			n++
		}
	}
	return n
}

// leave runs a shell command that leaves sleep running in the session, and waits until the shell has exited.
func (r *run) leave(background string) {
	r.h.t.Helper()
	before := r.sleeps()
	r.h.check(r.start(background + "\necho").Wait())
	r.h.waitFor("sleep runs", func() bool { return r.sleeps() > before })
}

// awaitFinalHash runs ticks until the host has reported the final hash of a command's recording, and returns the recording.
func (h *host) awaitFinalHash(command string) (found *played) {
	h.t.Helper()
	h.stepUntil("the last anchor of "+command, func() bool {
		for _, p := range h.play() {
			if p.command == command && p.Last && len(p.anchors) > 0 && p.anchor().Anchor.Last {
				found = p
			}
		}
		return found != nil
	})
	return found
}

// wantLeft checks that a command's recording ended normally, and that its final report describes the leftover processes
// as why.
func (h *host) wantLeft(command, why string) {
	h.t.Helper()
	p := h.awaitFinalHash(command)
	h.wantPlayed(p, "[end]", uint64(min(len(why), 1)))
	if p.anchor().Why != why {
		h.t.Errorf("%s: the anchor says %q, want %q", command, p.anchor().Why, why)
	}
}

func (h *host) wantSessionsEnded(n int) {
	h.t.Helper()
	h.step()
	if got := strings.Count(h.Log.String(), endedLine); got != n {
		h.t.Errorf("%d lines about an ended session, want %d:\n%s", got, n, h.Log)
	}
}

// loginHost returns a host on which alice has logged in.
func loginHost(t *testing.T, mode policy.Record) (*host, run) {
	t.Helper()
	t.Parallel()
	h := newHost(t, mode).start()
	return h, h.login(h.grant("alice"), "postgres")
}

func TestThreat_ProcessThatOutlivesItsRecorderIsReportedAsGap(t *testing.T) {
	t.Parallel()
	for service, begin := range map[string]func(*testing.T, policy.Record) (*host, *run){
		"sudo": recordingHost,
		"sshd": func(t *testing.T, mode policy.Record) (*host, *run) {
			h, login := loginHost(t, mode)
			return h, login.startRecorder("")
		},
	} {
		for name, c := range map[string]struct {
			mode            policy.Record
			background, why string
			isEnded         bool
		}{
			"a job continues":                   {policy.RecordOn, job, leftJob, false},
			"a job continues if required":       {policy.RecordRequired, job, leftJob, false},
			"a terminal continues":              {policy.RecordOn, terminal, leftTerminal, false},
			"a terminal is ended when required": {policy.RecordRequired, terminal, leftTerminal, true},
		} {
			t.Run(service+"/"+name, func(t *testing.T) {
				h, r := begin(t, c.mode)
				sender := r.record("sh")
				r.leave(c.background)
				h.time.Pass(leftoverWait)
				h.wantSessionsEnded(0) // its recorder still runs
				h.end(sender)
				r.killRecorder()
				r.sudo.Kill()
				h.wantLeft("sh", c.why)
				if c.isEnded {
					h.waitFor("the terminal is gone", func() bool { return len(system.ProcessesIn(r.cgroup())) == 0 })
					h.wantSessionsEnded(1)
				} else if h.wantSessionsEnded(0); r.sleeps() != 1 {
					t.Error("it was ended")
				}
				h.check(r.cgroup().Kill(t.Context()))
				h.settle()
			})
		}
	}
}

func TestProcessesGetGracePeriodToExitAfterTheirRecorder(t *testing.T) {
	t.Parallel()
	for name, background := range map[string]string{"a job": job, "a terminal": terminal} {
		t.Run(name, func(t *testing.T) {
			h, r := recordingHost(t, policy.RecordRequired)
			sender := r.record("sh")
			r.leave(background)
			h.end(sender)
			h.tick()
			if background == job {
				h.step()
			}
			h.check(r.cgroup().Kill(t.Context()))
			h.want("[end]", 0)
			h.wantSessionsEnded(0)
		})
	}
}

func TestLeftoverProcessesAreAttributedToCommandThatStartedThem(t *testing.T) {
	h, login := loginHost(t, policy.RecordRequired)
	short := login
	attached := login
	leaving := login
	later := login
	first := short.startRecorder("").record("short")
	second := attached.startRecorder(terminal).record("attached")
	h.waitFor("the terminal is open", func() bool { return login.sleeps() == 1 })
	h.end(first)
	short.killRecorder()
	h.wantLeft("short", "")

	third := leaving.startRecorder("").record("leaving")
	leaving.leave(job)
	h.end(third)
	leaving.killRecorder()
	h.wantLeft("leaving", leftJob)

	hosttest.NewCaller(t, 0, 0) // it waits for a later clock tick
	h.end(later.startRecorder("").record("later"))
	later.killRecorder()
	h.wantLeft("later", "")
	h.wantSessionsEnded(0)

	h.end(second) // its recorder stays, as one that was stopped would
	if why := h.awaitFinalHash("attached").anchor().Why; why != leftTerminal {
		t.Errorf("the anchor says %q", why)
	}
	h.waitFor("the session ends", login.sudo.IsDead)
}

func TestThreat_UnrecordedTerminalOpenedLaterEndsASessionThatMustBeRecorded(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(*host){
		"the agent keeps looking": func(*host) {},
		"the next agent looks":    func(h *host) { h.stop(); h.start() },
	} {
		t.Run(name, func(t *testing.T) {
			h, r := recordingHost(t, policy.RecordRequired)
			sender := r.record("sh")
			r.leave(job)
			h.end(sender)
			r.killRecorder()
			h.wantLeft("sh", leftJob)
			meanwhile(h)
			h.wantSessionsEnded(0)
			r.leave(terminal)
			h.stepUntil("the session ends", func() bool { return r.sleeps() == 0 })
		})
	}
}

func TestRestartedAgentReportsProcessesThatOutlivedRecorder(t *testing.T) {
	h, r := recordingHost(t, policy.RecordOn)
	sender := r.record("sh")
	r.leave(job)
	h.end(sender)
	r.killRecorder()
	h.stop()
	h.start().wantLeft("sh", leftJob)
}
