package agent

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/wire"
)

const restart = "/usr/bin/systemctl restart postgresql"

// newHostWithBroker returns a host that enforces and follows a broker.
func newHostWithBroker(t *testing.T, edit func(*policy.Document)) (*serving, *scriptedBroker, *brokertest.Deployment) {
	d := brokertest.New(t, edit)
	m := newMachine(t, d)
	m.enforce()
	b := newScriptedBroker(t, d, d.BrokerKey)
	s := m.serveWithBroker(b)
	waitFor(t, "the stream", func() bool { return b.watches() > 0 })
	b.sendFrame(api.Frame{Index: at(1), Beat: brokertest.Now(), Rules: event.Rules})
	waitFor(t, "a beat", func() bool { return s.Ledger.Facts().Contact.Wall != 0 })
	return s, b, d
}

// commandRequests returns the requests for commands that the broker got.
func (b *scriptedBroker) commandRequests() []statement.Report {
	return slices.DeleteFunc(b.reports(), func(r statement.Report) bool { return r.What != statement.CommandRequested })
}

func TestRequestIsAllowedOnceGranted(t *testing.T) {
	s, b, d := newHostWithBroker(t, nil)
	alice := newCaller(t, aliceUID, aliceUID)
	q := &wire.Ask{User: "alice", As: "root", Command: restart, Why: "INC-42"}
	first := alice.ask(s.asks, q)
	code, role, _ := strings.Cut(first.Text, " ")
	if _, err := statement.ParseAskCode(code); err != nil || role != "db-admin" || first.Allow || first.Seconds < 599 ||
		first.Seconds > 600 {
		t.Fatalf("%+v\n%s", first, s.m.log)
	}
	if repeated := alice.ask(s.asks, q); repeated.Text != first.Text {
		t.Errorf("the same words again: %+v", repeated)
	}
	waitFor(t, "the report", func() bool { return len(b.commandRequests()) == 1 })
	got := b.commandRequests()[0]
	want := statement.Report{Head: got.Head, Sequence: got.Sequence, What: statement.CommandRequested,
		Service: "pim-ssh", Account: "alice", At: got.At, Why: "INC-42",
		Command: restart, Asked: &statement.CommandRequest{Code: statement.AskCode(code), Role: "db-admin", As: "root",
			Duration: 3600}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}

	waiting := *q
	waiting.Code = code
	if got := alice.ask(s.asks, &waiting); got != (wire.Answer{}) {
		t.Errorf("while nobody has approved: %+v", got)
	}
	granted := d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	b.sendFrame(api.Frame{Index: at(2), Dossier: &granted})
	s.m.waitPresent(granted.Stem(), true)
	s.settle()
	if got := alice.ask(s.asks, &waiting); !got.Allow {
		t.Errorf("granted: %+v\n%s", got, s.m.log)
	}
	if got := alice.ask(s.asks, q); !got.Allow {
		t.Errorf("asked under a grant: %+v", got)
	}
	if got := newCaller(t, erinUID, erinUID).ask(s.asks,
		&wire.Ask{User: "erin", As: "root", Command: restart, Code: code}); got.Allow {
		t.Error("alice's grant is erin's too")
	}
	other := &wire.Ask{User: "alice", As: "root", Command: "/usr/bin/id", Code: code}
	if got := alice.ask(s.asks, other); got.Allow {
		t.Error("allowed what no rule of the grant names")
	}
	b.sendFrame(api.Frame{Index: at(3), Ended: &api.EndedFrame{Request: granted.Request.Hash(),
		How: broker.EndedByRevoke,
		At:  brokertest.Now()}})
	s.m.waitPresent(granted.Stem(), false)
	if got := alice.ask(s.asks, &waiting); got.Allow {
		t.Error("allowed under what was revoked")
	}
}

// People who are eligible for nothing cannot add to the record, whatever they send.
func TestIneligibleRequestIsNotReported(t *testing.T) {
	s, b, _ := newHostWithBroker(t, nil)
	for sentence, c := range map[string]struct {
		real, effective int
		q               wire.Question
		want            string
	}{
		"not eligible for what would let them": {erinUID, erinUID,
			&wire.Ask{User: "erin", As: "root", Command: "/usr/bin/id"},
			"no role that you may ask for lets you run that as root on db1; try: pim-ssh roles"},
		"eligible, but not for this role": {erinUID, erinUID,
			&wire.Ask{User: "erin", As: "root", Command: restart, Role: "root"}, "root does not let you run that"},
		"no person at all": {postgresUID, postgresUID,
			&wire.Ask{User: "postgres", As: "root", Command: restart}, "no role that you may ask for"},
		"who says to be alice": {erinUID, erinUID,
			&wire.Ask{User: "alice", As: "root", Command: restart},
			"account alice has uid 61001, but the caller's real uid is 61002"},
		"a setuid program that alice started": {aliceUID, erinUID,
			&wire.Ask{User: "alice", As: "root", Command: restart}, "a program that runs as somebody else"},
		"root": {0, 0, &wire.Ask{User: "root", As: "root", Command: restart}, "uid 0"},
		"longer than the role allows": {aliceUID, aliceUID,
			&wire.Ask{User: "alice", As: "root", Command: restart, For: "99999"},
			"db-admin is for 240m at most; try: --for 240m"},
		"no duration": {aliceUID, aliceUID,
			&wire.Ask{User: "alice", As: "root", Command: restart, For: "-1"}, "no number of seconds"},
		"a command without its path": {aliceUID, aliceUID,
			&wire.Ask{User: "alice", As: "root", Command: "systemctl restart postgresql"}, "want a whole path"},
		"a command with an escape": {aliceUID, aliceUID,
			&wire.Ask{User: "alice", As: "root", Command: "/usr/bin/id \x1b[2J"}, "control character"},
		"a command nobody would read": {aliceUID, aliceUID,
			&wire.Ask{User: "alice", As: "root", Command: "/usr/bin/id " + strings.Repeat("x", 600)},
			"put it into a script"},
		"a reason nobody would read": {aliceUID, aliceUID,
			&wire.Ask{User: "alice", As: "root", Command: restart, Why: strings.Repeat("x", 301)}, "reason: 301 bytes"},
		"an account that is none": {aliceUID, aliceUID,
			&wire.Ask{User: "alice", As: "ALL", Command: restart}, "account \"ALL\""},
		"PAM's question":   {aliceUID, aliceUID, sudoAccount("alice"), ""},
		"how the agent is": {aliceUID, aliceUID, &wire.Status{}, ""},
	} {
		t.Run(sentence, func(t *testing.T) {
			got := newCaller(t, c.real, c.effective).ask(s.asks, c.q)
			if got.Allow || got.Seconds > 0 || !strings.Contains(got.Text, c.want) || c.want == "" && got.Text != "" {
				t.Errorf("%+v, want %q", got, c.want)
			}
		})
	}
	for _, socket := range []string{s.pam, s.principals} {
		if got := newCaller(t, 0, 0).ask(socket,
			&wire.Ask{User: "alice", As: "root", Command: restart}); got != (wire.Answer{}) {
			t.Errorf("%s answers an ask: %+v", socket, got)
		}
	}
	s.Reports.WriteQueued()
	if n := len(b.commandRequests()); n > 0 {
		t.Errorf("%d reports", n)
	}
}

func TestRequestPrefersRoleThatNamesTheCommand(t *testing.T) {
	s, _, _ := newHostWithBroker(t, func(doc *policy.Document) {
		first := doc.Roles["root"]
		first.Emergency, first.PlainKey = true, true
		doc.Roles["all-at-once"] = first
	})
	alice := newCaller(t, aliceUID, aliceUID)
	for sentence, c := range map[string]struct {
		command, role, want string
	}{
		"one that names it before one that allows all": {restart, "", "db-admin"},
		"one that allows all, and no emergency":        {"/usr/bin/id", "", "root"},
		"the one that was named":                       {restart, "root", "root"},
	} {
		got := alice.ask(s.asks, &wire.Ask{User: "alice", As: "root", Command: c.command, Role: c.role})
		if _, role, _ := strings.Cut(got.Text, " "); role != c.want {
			t.Errorf("%s: %+v", sentence, got)
		}
	}
	w := request{CommandRequest: statement.CommandRequest{As: "root"}, command: resolveDir("/bin/ls /root")}
	if got := coverageOf([]policy.SudoRule{{As: "root", Commands: []policy.Command{"/bin/ls /root"}}},
		w); got != coveredExactly {
		t.Errorf("/bin is not where it leads to: %v for %s", got, w.command)
	}
}

func TestRequestIsRefusedWhileCutOff(t *testing.T) {
	q := &wire.Ask{User: "alice", As: "root", Command: restart}
	t.Run("it only observes", func(t *testing.T) {
		m := newMachine(t, brokertest.New(t, nil))
		s := m.serve()
		if got := newCaller(t, aliceUID, aliceUID).ask(s.asks, q); !strings.Contains(got.Text, "db1 only observes") {
			t.Errorf("%+v", got)
		}
	})
	t.Run("it is cut off", func(t *testing.T) {
		s, _, _ := newHostWithBroker(t, nil)
		s.m.clock.pass(time.Minute)
		if got := newCaller(t, aliceUID, aliceUID).ask(s.asks, q); !strings.Contains(got.Text, "cut off") {
			t.Errorf("%+v", got)
		}
	})
}

// Eligible people cannot fill the record either, also not with other words each time.
func TestThreatRequestsAreBounded(t *testing.T) {
	s, b, _ := newHostWithBroker(t, nil)
	alice, erin := newCaller(t, aliceUID, aliceUID), newCaller(t, erinUID, erinUID)
	made := 0
	for hour := range 12 {
		for i := range 5 {
			if alice.ask(s.asks, &wire.Ask{User: "alice", As: "root", Command: restart,
				Why: fmt.Sprint(hour, i)}).Seconds > 0 {
				made++
			}
		}
		if hour == 0 && made != maxOpenPerUID {
			t.Errorf("%d codes at once", made)
		}
		s.codes.mu.Lock()
		clear(s.codes.open) // ten minutes later
		s.codes.mu.Unlock()
	}
	if made != maxPerHour {
		t.Errorf("%d codes within an hour", made)
	}
	if got := erin.ask(s.asks, &wire.Ask{User: "erin", As: "root", Command: restart}); got.Seconds == 0 {
		t.Errorf("erin pays for it: %+v", got)
	}
	waitFor(t, "the reports", func() bool { return len(b.commandRequests()) == maxPerHour+1 })
}

// Mallory takes every place on the socket and sends nothing. This does not delay sudo, and hardly delays alice.
func TestThreatFullRequestSocketDelaysNobodyElse(t *testing.T) {
	s, _, _ := newHostWithBroker(t, nil)
	for range 200 { // as root here: the places are counted by uid
		conn, err := net.Dial("unix", s.asks)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	if got := newCaller(t, erinUID, 0).ask(s.pam, sudoAccount("erin")); got.Allow || got.Text == "" {
		t.Errorf("sudo: %+v", got)
	}
	if got := newCaller(t, aliceUID, aliceUID).ask(s.asks,
		&wire.Ask{User: "alice", As: "root", Command: restart}); got.Seconds == 0 {
		t.Errorf("alice: %+v", got)
	}
}
