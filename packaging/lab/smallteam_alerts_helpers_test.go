//go:build lab && (medium || slow)

package lab

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/test/wait"
)

// chatServer is a shell script that fakes a chat service. It answers one HTTP request, and appends its body to
// /run/chat.
const chatServer = `#!/bin/sh
sed -un '/^\r$/q'
printf 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok'
cat >>/run/chat
`

func (s team) startChat(t *testing.T) {
	s.Put(t, "db1", "/usr/local/bin/chat", 0o755, []byte(chatServer))
	s.sh(t, "db1", `systemd-run systemd-socket-activate --accept --inetd -l 127.0.0.1:8080 /usr/local/bin/chat
		echo slack+http://127.0.0.1:8080/services/T/B/X >/root/chat.url`)
}

// chat returns the text of each message that the chat has received.
func (s team) chat(t *testing.T) (messages []string) {
	for bodies := json.NewDecoder(strings.NewReader(s.sh(t, "db1", "cat /run/chat"))); bodies.More(); {
		var body struct{ Text string }
		if err := bodies.Decode(&body); err != nil {
			t.Fatal(err)
		}
		messages = append(messages, body.Text)
	}
	return messages
}

func (s team) awaitChat(t *testing.T, pattern string) {
	t.Helper()
	wait.Within(t, pattern+" in the chat", time.Minute, func() bool {
		return regexp.MustCompile(pattern).MatchString(s.sh(t, "db1", "cat /run/chat"))
	})
}

// awaitScans waits until the machines have checked what every ended grant left behind, which may raise an alert.
func (s team) awaitScans(t *testing.T, machines ...string) {
	t.Helper()
	active := s.pim(t, "dave", "access", "list", "--json").Want(t, 0).Out
	hasEnded := func(stem string) bool { return !strings.Contains(active, stem) }
	for _, machine := range machines {
		wait.Within(t, "the scans of "+machine, 5*time.Minute, func() bool {
			watched := s.sh(t, machine, `ls /var/lib/pim-ssh/host/surface | sed -n 's/\.base$//p'`)
			return !slices.ContainsFunc(strings.Fields(watched), hasEnded)
		})
	}
}

type openAlert struct{ Rule, Text string }

func (s team) openAlerts(t *testing.T) (open []openAlert) {
	t.Helper()
	for line := range strings.Lines(s.pim(t, "dave", "alerts", "--json").Want(t, 0).Out) {
		var alert openAlert
		if err := json.Unmarshal([]byte(line), &alert); err != nil {
			t.Fatal(err)
		}
		open = append(open, alert)
	}
	return open
}

var revisionNumber = regexp.MustCompile(`revision"?:? ?([0-9]+)`)

// widens notes that the newest revision widens access, so that its alert may stay open.
func (m *month) widens(t *testing.T) {
	t.Helper()
	shown := m.pim(t, "dave", "policy", "show", "--json").Want(t, 0).Out
	m.widening[revisionNumber.FindStringSubmatch(shown)[1]] = t.Name()
}

// unexpectedAlerts returns the open alerts that are not about a revision that widens access.
func (m *month) unexpectedAlerts(t *testing.T) (unexpected []openAlert) {
	for _, alert := range m.openAlerts(t) {
		revision := revisionNumber.FindStringSubmatch(alert.Text)
		if alert.Rule != "policy_change" || revision == nil || m.widening[revision[1]] == "" {
			unexpected = append(unexpected, alert)
		}
	}
	return unexpected
}

// countAlerts logs the month's open alerts and chat messages. It checks that the only open alerts are for revisions that
// widened access.
func (m *month) countAlerts(t *testing.T, messagesBefore int) {
	m.awaitScans(t, "db1", "web1", web2Machine)
	open := m.openAlerts(t)
	t.Logf("%d revisions widened access, and %d alerts are open:", len(m.widening), len(open))
	for _, alert := range open {
		t.Logf("%s: %s", alert.Rule, alert.Text)
	}
	messages := m.chat(t)[messagesBefore:]
	t.Logf("%d chat messages:\n%s", len(messages), strings.Join(messages, "\n--\n"))

	for _, alert := range m.unexpectedAlerts(t) {
		t.Errorf("nobody needs the open alert %s", alert)
	}
	if len(open) == 0 {
		t.Error("a new admin has left no alert open")
	}
}
