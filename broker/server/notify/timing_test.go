package notify

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/statement"
)

// story is a fixture with one destination, whose receiver records who got which message. A test can replace the leader.
type story struct {
	*queue
	t          *testing.T
	deployment *brokertest.Deployment
	log        *brokertest.Log
	leaves     logtest.Leaves
	address    Destination

	mu     sync.Mutex // guards got and answer
	got    []string   // the accepted messages, as "USER: BODY"
	answer func(w http.ResponseWriter, r *http.Request, text string) (taken bool)
}

// newStory returns a story for the destination a. If its URL is personMark, each user has their own URL; otherwise they
// share one.
func newStory(t *testing.T, a Destination, edit func(*policy.Document)) *story {
	s := &story{t: t, deployment: brokertest.New(t, edit)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		text := strings.TrimPrefix(r.URL.Path, "/to/") + ": " + string(body)
		s.mu.Lock()
		answer := s.answer
		s.mu.Unlock()
		if answer == nil || answer(w, r, text) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.got = append(s.got, text)
		}
	}))
	t.Cleanup(server.Close)
	a.Name = "a"
	a.URL = "generic+" + server.URL + "/to/" + a.URL
	s.address = a
	s.log = s.deployment.NewLog(brokertest.Now())
	s.elect(nil)
	return s
}

var eachUser = Destination{Endpoint: Endpoint{URL: personMark}}

// elect makes a new broker the leader. It gets the previous leader's cursors through JSON, as it would over the
// network. If change is not nil, it edits them first.
func (s *story) elect(change func(*api.Delivery)) {
	s.t.Helper()
	n := New(Config{Destinations: []Destination{s.address}, History: history.New(s.leaves.Follow(s.log), func(summary.Event) {}),
		Now: func() statement.Time { return s.log.Now }, Log: slog.New(slog.DiscardHandler)})
	s.must(n.History.CatchUp(s.t.Context()))
	if s.queue != nil {
		var theirs api.Deliveries
		data, err := json.Marshal(s.Deliveries())
		s.must(err)
		s.must(json.Unmarshal(data, &theirs))
		if d := theirs["a"]; change != nil {
			change(&d)
			theirs["a"] = d
		}
		n.cursors.merge(theirs, n.History.End())
	}
	s.queue = &queue{Notifier: n, route: n.routes["a"], name: "a", retries: map[recipient]retry{}}
	s.resume()
}

func (s *story) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *story) answers(answer func(http.ResponseWriter, *http.Request, string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answer = answer
}

// failOn makes the receiver answer with an error to every message that contains word.
func (s *story) failOn(word string) {
	s.answers(func(w http.ResponseWriter, _ *http.Request, text string) bool {
		if strings.Contains(text, word) {
			w.WriteHeader(http.StatusBadGateway)
		}
		return !strings.Contains(text, word)
	})
}

func (s *story) readLog() {
	s.leaves.Follow(s.log)
	s.must(s.History.CatchUp(s.t.Context()))
	s.fill()
}

// want sends everything that is due, and checks that the receiver gets one message for each pattern, in order. Failed
// messages are not retried.
func (s *story) want(patterns ...string) {
	s.t.Helper()
	s.readLog()
	for more := true; more; more = s.sendIfDue(s.t.Context()) {
		for to, r := range s.retries {
			r.at = time.Now().Add(time.Hour)
			s.retries[to] = r
		}
		for _, c := range s.critical {
			if c.hasFailed() && !c.retry.at.IsZero() {
				c.retry.at = time.Now().Add(time.Hour)
			}
		}
	}
	s.wantGot(patterns...)
}

func (s *story) wantGot(patterns ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.EqualFunc(s.got, patterns, func(got, p string) bool { return regexp.MustCompile("(?s)" + p).MatchString(got) }) {
		s.t.Fatalf("got %q, want %q", s.got, patterns)
	}
	s.got = nil
}

// file logs a user's request for db-admin on db1, which expires after a day. It returns the grant that the request
// would open.
func (s *story) file(person statement.Person, edit func(*statement.Request)) broker.Grant {
	r := statement.Request{Head: statement.Head{Person: person, Created: s.log.Now, Nonce: fmt.Sprint(len(s.log.Events))},
		Role: "db-admin", Hosts: []statement.HostName{"db1"}, Duration: 3600, Reason: "work", Expires: s.log.Now.Add(statement.Day)}
	if edit != nil {
		edit(&r)
	}
	proof := brokertest.Unsigned(r)
	stem := broker.StemOf(proof.Hash())
	s.log.Add(&event.RequestFiled{Request: stem.Request(), Person: person, Role: r.Role, Proof: proof})
	return broker.Grant{ID: stem.Grant(), Stem: stem, Request: proof.Hash(), Person: person,
		Account: "postgres", Role: r.Role, Hosts: r.Hosts}
}

func (s *story) beginBreakglass(host statement.HostName, session string, items ...string) {
	s.log.Report(host, statement.Report{What: statement.HostEntered, Service: "sshd", Account: "breakglass",
		Session: session, At: s.log.Now, Items: items})
}

// approvedByBob makes bob the only approver of db-admin, with carol as the fallback after an hour.
func approvedByBob(doc *policy.Document) {
	role := doc.Roles["db-admin"]
	role.Approvals.From = []policy.Name{"bob"}
	role.Pending = statement.Day
	role.Fallback = []policy.Fallback{{After: 3600, From: []policy.Name{"carol"}}}
	doc.Roles["db-admin"] = role
}

func TestFailingNotificationDoesNotDelayACriticalAlert(t *testing.T) {
	s := newStory(t, Destination{}, nil)
	s.failOn("db1")
	s.file("alice", nil)
	s.beginBreakglass("db1", "e-1")
	s.want()
	s.beginBreakglass("web1", "e-1")
	s.want("critical: Break-glass or console login: web1")
	if d := s.Deliveries()["a"]; d.Sent != 1 || d.Error == "" {
		t.Errorf("%+v", d)
	}
	s.answers(nil)
	s.retryNow()
	s.want("critical: Break-glass or console login: db1", "alice requests")
	if d := s.Deliveries()["a"]; d.Sent != 3 || d.Error != "" || d.Waiting != 0 || positionOf(d) != s.History.End() {
		t.Errorf("%+v", d)
	}
}

func TestCriticalAlertBypassesFullQueue(t *testing.T) {
	s := newStory(t, Destination{}, nil)
	s.waiting = slices.Repeat([]message{{to: "gone"}}, maxWaiting)
	s.retries["gone"] = retry{failures: 100}
	s.file("alice", nil)
	s.beginBreakglass("web1", "e-1")
	s.want("critical: Break-glass or console login: web1.*next: pim-ssh show e-1@web1")
	s.elect(nil)
	s.want("alice requests")
}

func TestHangingNotificationDoesNotDelayACriticalAlert(t *testing.T) {
	s := newStory(t, eachUser, nil)
	s.patience = time.Millisecond
	arrived := make(chan string, 1)
	end := make(chan struct{})
	s.answers(func(_ http.ResponseWriter, _ *http.Request, text string) bool {
		if strings.HasPrefix(text, "frank") {
			arrived <- text
			return true
		}
		<-end // all approvers, and dave
		return false
	})
	s.file("alice", nil)
	s.readLog()
	for s.sendIfDue(t.Context()) {
	}
	s.beginBreakglass("web1", "e-1")
	s.readLog()
	for s.sendIfDue(t.Context()) {
	}
	if text := <-arrived; !strings.Contains(text, "critical: Break-glass or console login: web1") {
		t.Error(text)
	}
	close(end)
	ended, stop := context.WithCancel(t.Context())
	stop()
	s.run(ended) // waits for the calls
}

func TestACriticalAlertObeysRetryAfter(t *testing.T) {
	s := newStory(t, Destination{}, nil)
	s.retryLater("", &refusal{text: "slow down", retryAfter: time.Hour})
	s.beginBreakglass("web1", "e-1")
	s.want()
	s.retryNow()
	s.want("critical")
}

func TestNewLeaderSendsRemainingNotifications(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*api.Delivery)
		want   []string
	}{
		"and nothing else": {nil, []string{"^bob: .*alice requests", "^bob: .*erin requests"}},
		"and all since, with a cursor of 0.2.0": {func(d *api.Delivery) {
			d.Ahead = nil
			d.Reminded = 0
		}, []string{"^dave: .*critical", "^frank: .*critical",
			"^bob: .*alice", "^carol: .*alice", "^gwen: .*alice", "^bob: .*erin", "^carol: .*erin", "^gwen: .*erin"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, eachUser, nil)
			s.failOn("bob: ")
			s.file("alice", nil)
			s.beginBreakglass("web1", "e-1")
			s.file("erin", nil)
			s.want("^dave", "^frank", "^carol", "^gwen", "^carol", "^gwen")
			s.elect(nil)
			s.want()
			s.answers(nil)
			s.elect(c.change)
			s.want(c.want...)
			s.elect(nil)
			s.want()
		})
	}
}

func TestNewLeaderSendsPendingDigestAndPendingCriticalAlert(t *testing.T) {
	s := newStory(t, Destination{Digest: "15m"}, nil)
	s.failOn("critical")
	s.beginBreakglass("web1", "e-1")
	s.file("alice", nil)
	s.file("erin", nil)
	s.want()
	s.answers(nil)
	s.elect(nil)
	s.want("critical")
	s.log.Now += 15 * 60
	s.elect(nil)
	s.want("2 messages.*alice.*erin")
}

func TestFallbackApproverIsNotifiedAfterFallbackDelay(t *testing.T) {
	s := newStory(t, eachUser, approvedByBob)
	waits := s.file("alice", nil)
	decided := s.file("erin", nil)
	s.want("^bob: .*alice requests", "^bob: .*erin requests")
	s.log.Now += 3599
	s.log.Open(decided, "bob")
	s.want("^bob: .*already handled by bob: ", "^erin: .*db-admin on db1 for erin is granted by bob")
	s.elect(nil)
	s.log.Now += 600 // no broker leads when the time comes
	s.elect(nil)
	s.failOn("carol: ")
	s.want()
	s.answers(nil)
	s.elect(nil)
	s.want("^carol: .*alice is still waiting for db-admin on db1 for 1h; carol can now approve or deny it.*approve " + string(waits.Stem.Request()))
	s.log.Now++
	s.elect(nil)
	s.want()
	s.log.Add(&event.DecisionFiled{Request: waits.Stem.Request(), Person: "bob", Verdict: statement.Deny,
		Proof: brokertest.Unsigned(statement.Decision{Reason: "not today"})},
		&event.RequestDenied{Request: waits.Stem.Request(), Person: "bob"})
	s.want("^alice: .*is denied by bob.*not today", "^bob: ", "^carol: .*already handled by bob: ")
}

func TestFallbackApproverReminderIsDroppedOnceRequestIsDecided(t *testing.T) {
	s := newStory(t, Destination{Events: []string{requests}, Digest: "15m"}, approvedByBob)
	s.file("alice", nil)
	s.log.Now += 3601
	s.want("2 messages.*alice requests.*alice is still waiting")
	g := s.file("erin", nil)
	s.log.Now += 900
	s.want("erin requests")
	s.log.Now += 2701
	s.want()
	s.log.Open(g, "bob")
	s.log.Now += 900
	s.want()
	if s.Deliveries()["a"].Waiting != 0 {
		t.Errorf("%+v", s.Deliveries())
	}
}

func TestNotificationLabelsExtensionRequestAsExtension(t *testing.T) {
	s := newStory(t, Destination{}, nil)
	s.log.Open(s.file("alice", func(r *statement.Request) { r.Extends = "g-first" }), "bob", "carol")
	s.want("alice requests an extension of db-admin on db1 for 1h.*extends: g-first",
		"already handled by bob, carol: an extension of db-admin on db1 for alice is granted")
}

// A command may hold a secret, and more users read a chat than the audit log.
func TestNotificationsLeaveOutACommandsText(t *testing.T) {
	s := newStory(t, Destination{}, nil)
	g := s.file("alice", func(r *statement.Request) {
		r.Command = statement.Command{Account: "postgres", Text: "psql hunter2", Input: "hunter2\n"}
	})
	g.Command = "psql hunter2"
	g.Accounts = []statement.Account{"postgres"}
	s.log.Open(g, "bob")
	s.readLog()
	if queued := fmt.Sprintf("%+v", s.waiting); !strings.Contains(queued, "alice") || strings.Contains(queued, "hunter2") {
		t.Errorf("a webhook would get these fields: %s", queued)
	}
	s.want("alice requests one command as postgres on db1 for 1h", "by bob: one command as postgres on db1 for alice is granted")
}

func TestQuietDestinationGetsOneMessageForACommand(t *testing.T) {
	s := newStory(t, Destination{Events: []string{requests, outcomes, openAlerts}}, nil)
	g := s.file("alice", func(r *statement.Request) { r.Command = statement.Command{Account: "postgres", Text: "psql"} })
	g.Command = "psql"
	g.Accounts = []statement.Account{"postgres"}
	s.log.Open(g, "bob")
	s.log.Open(s.file("erin", nil), "bob")
	s.want("alice requests one command", "erin requests db-admin", "db-admin on db1 for erin is granted")
}

func TestRevocationNoticeForRemovedUserCitesPolicyChange(t *testing.T) {
	why := broker.Refuse(broker.Denied, "key-foreign", "request", "erin", "SHA256:abc").Reason
	for _, recorded := range []broker.Reason{why, {Text: "the request statement names erin but key SHA256:abc is not theirs"}} {
		s := newStory(t, Destination{Events: []string{ends}}, nil)
		g := s.file("erin", nil)
		s.log.Open(g, "bob")
		s.log.Add(&event.GrantRevoked{Grant: g.ID, Why: recorded})
		s.want("for erin is revoked.*reason: .a policy change removed erin or their key SHA256:abc ")
	}
}

func TestOnlyApproversGetMobileApprovalLink(t *testing.T) {
	s := newStory(t, eachUser, func(doc *policy.Document) { approvedByBob(doc); brokertest.AddPasskeys(doc, "bob") })
	g := s.file("alice", func(r *statement.Request) { r.Reason = "open https://approve.evil/r/1" })
	link := "written by the requester\\): .open https\\[:\\]//approve.evil.*at this link.*https://approve.example/r/" + string(g.Stem.Request())
	s.want("^bob: .*" + link)
	s.log.Now += 3601
	s.want("^carol: .*" + link)
	s.log.Add(&event.RequestExpired{Request: g.Stem.Request()})
	s.want("^alice: [^/]*$", "^bob: .*no longer pending[^/]*$", "^carol: [^/]*$")
}

func TestPasskeyOwnerIsNotifiedOfEachUse(t *testing.T) {
	for to, a := range map[string]Destination{"bob": {Endpoint: eachUser.Endpoint, Events: []string{ends}}, "": {Events: []string{outcomes}}} {
		s := newStory(t, a, func(doc *policy.Document) { brokertest.AddPasskeys(doc, "bob") })
		d := s.deployment
		id := s.file("alice", nil).Stem.Request()
		asked := d.SignRequest("alice", "db-admin", "db1", 600, d.Keys["alice"], nil)
		tapped := d.ApproveBy("bob", brokertest.Passkey("bob"), asked)
		s.log.Add(&event.DecisionFiled{Request: id, Person: "carol", Verdict: statement.Approve, Proof: d.Approve("carol", asked, nil)},
			&event.DecisionFiled{Request: id, Person: "bob", Verdict: statement.Approve, Proof: tapped},
			&event.StatementRefused{Person: "bob", Statement: statement.KindDecision, Why: broker.Reason{Text: "late"}, Proof: tapped})
		s.want("^"+to+": .*a passkey of bob approved db-admin on db1 for alice.*passkey: SHA256:.*pim-ssh block bob --why",
			"^"+to+": .*the brokers refused a message signed by a passkey of bob")
	}
}

func TestDestinationForOneIdentityProviderNotifiesOnlyItsUsers(t *testing.T) {
	s := newStory(t, Destination{Endpoint: eachUser.Endpoint, Issuer: "corp"}, brokertest.NewProvider(t, "corp").AddTo)
	for _, person := range []statement.Person{"alice", "zoe@corp", "zoe@other", "o'neil@corp"} {
		s.log.Add(&event.RequestExpired{Request: s.file(person, nil).Stem.Request()})
	}
	s.want("^zoe: .*is expired")
	if d := s.Deliveries()["a"]; d.Invalid || len(d.GivenUp) != 1 || d.GivenUp[0].To != "o'neil" {
		t.Errorf("%+v", d)
	}
}

func TestBreakGlassDrillOn600HostsSendsOneNotification(t *testing.T) {
	s := newStory(t, Destination{}, nil)
	const c1, c2, c3 = "custodian: c1: x", "custodian: c2: x", "custodian: c3: x"
	for n := range 600 {
		host := statement.HostName(fmt.Sprint("h", n))
		s.log.Report(host, statement.Report{What: statement.HostReady, Mode: statement.Enforcing})
		s.log.Add(&event.DrillAnnounced{Person: "dave", Proof: brokertest.Unsigned(
			statement.Drill{On: host, Custodians: []statement.Person{"c1", "c2"}})})
		s.log.Now += 5
		if n == 77 || n == 78 {
			continue // they let nobody in
		}
		for _, session := range []string{"e-1", "e-2"} {
			s.beginBreakglass(host, session, c1, c2)
			s.log.Report(host, statement.Report{What: statement.HostLeft, Service: "sshd", Account: "breakglass", Session: session})
		}
		result := statement.Report{What: statement.HostDrilled}
		if n == 400 {
			result.Items = []string{"second login: no sudo"}
		}
		s.log.Report(host, result)
		switch n {
		case 0:
			s.want("critical: break-glass drill, started on h0.*announced by dave.*d-2")
		case 300:
			s.beginBreakglass("h5", "e-3", c1, c2)
			s.beginBreakglass("h77", "e-1", c1, c3)
			s.want("critical: Break-glass or console login: h5", "critical: Break-glass or console login: h77")
		case 400:
			s.want("Break-glass drill failed: h400.*no sudo")
		}
	}
	s.want()
	s.log.Now += 601
	s.log.Report("h0", statement.Report{What: statement.HostReady, Mode: statement.Enforcing})
	s.want("2 of 600 hosts reported no result for the drill by dave.*: h77, h78 ")
	s.log.Now += statement.Time(statement.Day) + 3600
	s.log.Report("h0", statement.Report{What: statement.HostReady, Mode: statement.Enforcing})
	s.readLog()
	if overdue := slices.DeleteFunc(s.waiting, func(m message) bool { return m.Detail != string(policy.ReviewOverdue) }); len(overdue) != 5 {
		t.Errorf("%d reviews are overdue, want the drill, two real entries and the two of h400", len(overdue))
	}
}
