//go:build lab && (medium || slow)

package lab

import (
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/test/wait"
)

const (
	emergencyCommand = "systemctl restart cron"
	unknownCommands  = "are unknown: no complete recording"
)

// handleEmergency has frank become root on db1 at once. Its alert is open until dave has played and reviewed the session.
func (m *month) handleEmergency(t *testing.T, play, review guideCommand) {
	m.emergency = m.useRole(t, "frank", "emergency", "db1")
	m.values["g-7k2mq"] = m.emergency
	shell := m.Begin(t, "frank", "ssh", "root@db1")
	shell.Expect(t, ":~#", time.Minute)
	shell.Type(t, emergencyCommand+"; exit")
	shell.Wait(t, time.Minute).Want(t, 0)
	m.endGrant(t, "frank", m.emergency)
	m.awaitChat(t, "critical: Emergency access: frank.*trying the role")

	isOpen := func() bool {
		return strings.Contains(m.pim(t, "dave", "alerts", "--json").Want(t, 0).Out, `"rule":"emergency"`)
	}
	if !isOpen() {
		t.Error("the emergency has no open alert")
	}
	play.shows = []string{emergencyCommand, "== verified"}
	m.typeCommand(t, play)
	m.typeCommand(t, review)
	if strings.Contains(m.output, "unknown") {
		t.Error("the review calls recorded commands unknown")
	}
	wait.Within(t, "the review to close the alert", time.Minute, func() bool { return !isOpen() })
}

func (m *month) playEmergency(t *testing.T) {
	m.enter(t, "dave$", "pim-ssh audit play "+m.emergency+" --identity /media/usb/backup.key --text", emergencyCommand, "== verified")
}

func (s team) unrecordedEmergency(t *testing.T) {
	s.sh(t, web2Machine, "rm /usr/lib/pim-ssh/pim-record")
	s.enter(t, "dave$", "pim-ssh host list web2", "can run unrecorded on web2")
	grant := s.useRole(t, "erin", "emergency", "web2")
	wantWords(t, s.As(t, "erin", "ssh", "-W", "localhost:22", "root@web2").Want(t, 255).Err,
		"the role emergency does not permit port forwarding")
	s.endGrant(t, "erin", grant)
	s.enter(t, "dave$", "pim-ssh inbox", unknownCommands)
	s.enter(t, "dave$", "pim-ssh audit show "+grant, unknownCommands)
	s.enter(t, "dave$", "pim-ssh access review "+grant+" --why 'asked erin'", unknownCommands)
}
