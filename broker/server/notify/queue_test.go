package notify

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/statement"
)

// testQueue is a queue that a test steps through, with an HTTP receiver.
type testQueue struct {
	queue
	log    *brokertest.Log
	leaves logtest.Leaves
	got    chan string
	status atomic.Int32
}

func newTestQueue(t *testing.T, a Destination) *testQueue {
	return newTestQueueOf(t, a, brokertest.New(t, nil))
}

func newTestQueueOf(t *testing.T, a Destination, d *brokertest.Deployment) *testQueue {
	q := &testQueue{got: make(chan string, 100)}
	q.status.Store(http.StatusOK)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		q.got <- string(body)
		w.WriteHeader(int(q.status.Load()))
	}))
	t.Cleanup(server.Close)
	a.Name = "a"
	a.URL = "generic+" + server.URL + "/hook" + a.URL
	q.log = d.NewLog(statement.TimeOf(time.Date(2026, 12, 1, 20, 0, 0, 0, time.UTC)))
	n := New(Config{Destinations: []Destination{a}, History: history.New(&q.leaves, func(summary.Event) {}),
		Now: func() statement.Time { return q.log.Now }, Log: slog.New(slog.NewTextHandler(t.Output(), nil))})
	q.queue = queue{Notifier: n, route: n.routes["a"], name: "a", retries: map[recipient]retry{}}
	return q
}

func (q *testQueue) request(why string) { q.log.AddRequest("alice", "db-admin", "db1", "", why) }

// wantAfter advances the clock by d and makes one delivery attempt. It checks that the text which the receiver gets, or ""
// if it gets none, matches pattern.
func (q *testQueue) wantAfter(t *testing.T, d time.Duration, pattern string) {
	t.Helper()
	q.log.Now += statement.Time(d / time.Second)
	q.leaves.Follow(q.log)
	if err := q.History.CatchUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	q.fill()
	for to, r := range q.retries {
		q.retries[to] = retry{failures: r.failures, at: time.Now().Add(time.Hour)}
		if d > 0 {
			q.retries[to] = retry{failures: r.failures}
		}
	}
	for _, c := range q.critical {
		if c.hasFailed() {
			c.retry.at = time.Now().Add(time.Hour)
		}
		if d > 0 {
			c.retry.at = time.Time{}
		}
	}
	q.sendIfDue(t.Context())
	got := ""
	if len(q.got) > 0 {
		got = <-q.got
	}
	if !regexp.MustCompile("(?s)" + pattern).MatchString(got) {
		t.Fatalf("got %q, want %s", got, pattern)
	}
}

const nothing = "^$"

func TestDigestAndQuietHoursDelayAllButCriticalMessages(t *testing.T) {
	q := newTestQueue(t, Destination{Digest: "15m", Quiet: "22:00-07:00 Europe/Berlin"})
	q.request("one")
	q.wantAfter(t, 14*time.Minute, nothing)
	q.request("two")
	q.wantAfter(t, time.Minute, "2 messages.*one.*two")
	q.request("at night")
	q.wantAfter(t, 45*time.Minute, nothing)
	q.log.Report("db1", statement.Report{What: statement.HostEntered, Service: "sshd"})
	q.wantAfter(t, 0, "critical: Break-glass or console login: db1")
	q.wantAfter(t, 0, "at night")
	q.request("later")
	q.wantAfter(t, 9*time.Hour-time.Second, nothing)
	if d := q.Deliveries()["a"]; d.Events != uint64(len(q.log.Events))-1 {
		t.Errorf("the cursor has passed a message that waits: %+v", d)
	}
	q.wantAfter(t, time.Second, "later")
}

func TestLaterMessagesWaitUntilFailingMessageIsGivenUp(t *testing.T) {
	q := newTestQueue(t, Destination{GiveUp: "1h"})
	q.status.Store(http.StatusBadGateway)
	q.request("one")
	q.wantAfter(t, 0, "one")
	q.wantAfter(t, 59*time.Minute, "one")
	q.request("two")
	q.wantAfter(t, time.Second, "one")
	if q.retries[""].failures != 3 {
		t.Errorf("after three failures: %v", q.retries)
	}
	q.wantAfter(t, time.Minute, "one")
	q.status.Store(http.StatusOK)
	q.wantAfter(t, 0, "two")
	if d := q.Deliveries()["a"]; d.Sent != 1 || len(d.GivenUp) != 1 || d.GivenUp[0].ID != "1" || d.Error != "" {
		t.Errorf("%+v", d)
	}
}

func TestRoleAndSeverityFiltersExcludeEvents(t *testing.T) {
	q := newTestQueue(t, Destination{Roles: []string{"root"}})
	q.request("another role")
	q.log.Open(q.log.AddRequest("alice", "root", "db1", "", "x"), "bob") // fast_approval is info
	q.wantAfter(t, 0, "requests root")
	q.wantAfter(t, 0, "already handled by bob: root on db1 for alice is granted")
	q.wantAfter(t, 0, nothing)
}

func TestEventsAfterARestoreAreSentWithNewMessageIDs(t *testing.T) {
	q := newTestQueue(t, Destination{})
	q.request("before")
	q.request("after")
	q.cursors.update("a", func(d *api.Delivery) { d.Events = 500 })
	q.epoch = fsm.Epoch{Number: 1, Index: 2}
	q.resume()
	q.wantAfter(t, 0, "after.*id 2@1,")
}

func TestChatMarkupInUserTextIsEscaped(t *testing.T) {
	q := newTestQueue(t, Destination{})
	q.request("` <!channel> @here [ok](https://x)\nnext: rm \\")
	q.wantAfter(t, 0, regexp.QuoteMeta("reason: `' ‹!channel› ＠here [ok] (https://x) next: rm \\ `\nnext: pim-ssh approve"))
}

func TestInvalidDestinationConfigGetsSpecificError(t *testing.T) {
	mail := Endpoint{URL: "smtp://x"}
	for want, a := range map[string]Destination{
		"exactly one of url":             {},
		"unsupported URL":                {Endpoint: Endpoint{URL: "slak://secret"}},
		"malformed":                      {Endpoint: Endpoint{URL: "smtp://a:secret%@x"}},
		"usehtml":                        {Endpoint: Endpoint{URL: "smtp://x/?useHTML=yes"}},
		"requires signing_key":           {Endpoint: Endpoint{URL: "https://x"}},
		"to=ADDRESS":                     {Endpoint: mail},
		"only supported one is {person}": {Endpoint: Endpoint{URL: "smtp://x/?from=a&to={user}"}},
		"only for loopback":              {Endpoint: Endpoint{URL: "http://x", SigningKey: "k"}},
		"LoadCredential":                 {Endpoint: Endpoint{URL: "https://x", SigningKey: "secret"}},
		"expected requests":              {Endpoint: mail, Events: []string{"request"}},
		"expected info":                  {Endpoint: mail, Severity: "high"},
		"and a time zone":                {Endpoint: mail, Quiet: "22:00-07:00"},
		"such as 15m":                    {Endpoint: mail, Digest: "15"},
	} {
		if _, err := a.route(""); err == nil || !strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), "secret") {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

func TestDestinationsDurationsCanBeGivenInDays(t *testing.T) {
	q := newTestQueue(t, Destination{Digest: "1d", GiveUp: "2d"})
	if q.giveUp != 3*day {
		t.Errorf("it gives up after %s, want three days", q.giveUp)
	}
}

func TestFailingRecipientDoesNotDelayOthers(t *testing.T) {
	q := newTestQueue(t, Destination{Endpoint: Endpoint{URL: "/" + personMark}})
	q.status.Store(http.StatusBadGateway)
	q.request("one")
	q.wantAfter(t, 0, "one") // for bob
	q.status.Store(http.StatusOK)
	q.request("two")
	for _, others := range []string{"one", "one", "two", "two", nothing} {
		q.wantAfter(t, 0, others)
	}
	q.wantAfter(t, time.Second, "one")
	q.wantAfter(t, 0, "two")
}
