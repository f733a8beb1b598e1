package notify

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/statement"
)

// testExport is the queue of a SIEM export that a test steps through, with a mock of its receiver.
type testExport struct {
	queue
	t      *testing.T
	log    *brokertest.Log
	leaves logtest.Leaves
	mock   *mock
}

func credential(t testing.TB, value string) credentials {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "secret"), []byte(value+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return credentials(dir)
}

// newTestExport returns a SIEM export whose audit log began the duration ago before now. f.URL is appended to the mock's
// address.
func newTestExport(t *testing.T, f SIEMExport, ago time.Duration) *testExport {
	q := &testExport{t: t, mock: &mock{serve: mocks[f.Receiver]},
		log: brokertest.New(t, nil).NewLog(statement.TimeOf(time.Now().Add(-ago)))}
	server := httptest.NewServer(q.mock)
	t.Cleanup(server.Close)
	f.Name = "a"
	f.URL = server.URL + f.URL
	f.Authorization = "secret"
	if f.Receiver == "loki" {
		f.Tenant = "bank"
	}
	n := New(Config{SIEMExports: []SIEMExport{f}, Credentials: string(credential(t, token)),
		History: history.New(&q.leaves, func(summary.Event) {}), Now: func() statement.Time { return q.log.Now },
		Log: slog.New(slog.DiscardHandler)})
	if err := n.invalid["a"]; err != nil {
		t.Fatal(err)
	}
	q.queue = queue{Notifier: n, route: n.routes["a"], name: "a", retries: map[recipient]retry{}}
	return q
}

func eachReceiver(t *testing.T, test func(t *testing.T, f SIEMExport)) {
	for name := range mocks {
		t.Run(cmp.Or(name, "lines"), func(t *testing.T) { test(t, SIEMExport{Receiver: name}) })
	}
}

func (q *testExport) request(whys ...string) {
	for _, why := range whys {
		q.log.AddRequest("alice", "db-admin", "db1", "", why)
	}
}

// drain cancels any retry delay, and sends until the queue is empty or an attempt fails. It returns the delivery status.
func (q *testExport) drain() api.Delivery {
	q.leaves.Follow(q.log)
	if err := q.History.CatchUp(q.t.Context()); err != nil {
		q.t.Fatal(err)
	}
	clear(q.retries)
	for q.fill(); len(q.retries) == 0 && q.sendIfDue(q.t.Context()); {
	}
	return q.Deliveries()["a"]
}

// wantAll checks that the receiver has every event and alert, once and in order.
func (q *testExport) wantAll() {
	q.t.Helper()
	var want, got []string
	for at := (history.Position{}); ; {
		rows, _ := q.History.Rows(at)
		if len(rows) == 0 {
			break
		}
		for _, row := range rows {
			want = append(want, row.ID)
			at = row.End
		}
	}
	for _, row := range q.mock.rows {
		got = append(got, row.ID)
	}
	if d := q.Deliveries()["a"]; !slices.Equal(got, want) || d.Sent != uint64(len(want)) || d.Lost != 0 || d.Error != "" {
		q.t.Errorf("got %v, want %v; %+v", got, want, d)
	}
}

func (q *testExport) find(id string) stored {
	q.t.Helper()
	i := slices.IndexFunc(q.mock.rows, func(s stored) bool { return s.ID == id })
	if i < 0 {
		q.t.Fatalf("the receiver has no row %s", id)
	}
	return q.mock.rows[i]
}

// ran adds alice's sudo command, which her host reports late, and returns the id of its row.
func (q *testExport) ran(late statement.Seconds) string {
	g := q.log.AddRequest("alice", "root", "db1", "192.0.2.7", "work")
	q.log.Open(g, "bob")
	q.log.Report("db1", statement.Report{What: statement.CommandRan, Grant: string(g.ID), Account: "root",
		Command: `/bin/echo "größer"`, At: q.log.Now.Add(-late)})
	return fmt.Sprint(len(q.log.Events) - 1)
}

func TestEverySIEMReceivesEventsWithUserAndTime(t *testing.T) {
	eachReceiver(t, func(t *testing.T, f SIEMExport) {
		for _, f.Format = range []string{"", "ocsf"} {
			q := newTestExport(t, f, 0)
			late := q.ran(600)
			backdated := q.ran(400 * statement.Day)
			ahead := q.ran(-statement.Day)
			q.drain()
			q.wantAll()
			if row := q.find(late); row.Person != "alice" || row.When() != q.log.Now-600 || q.mock.requests != 1 {
				t.Errorf("after %d requests: %+v", q.mock.requests, row)
			}
			for id, want := range map[string]statement.Time{late: q.log.Now - 600, backdated: q.log.Now, ahead: q.log.Now} {
				if got := statement.TimeOf(q.find(id).time); got != want && f.Receiver != "" {
					t.Errorf("row %s is filed under %s, want %s", id, got, want)
				}
			}
		}
	})
}

func TestSIEMExportRespectsRequestSizeLimit(t *testing.T) {
	eachReceiver(t, func(t *testing.T, f SIEMExport) {
		q := newTestExport(t, f, 0)
		limit := 1_000_000
		q.mock.intercept = func(w http.ResponseWriter, _ *http.Request, body []byte) bool {
			if len(body) > 1_000_000 {
				t.Errorf("a request has %d bytes", len(body))
			} else if len(body) > limit { // a proxy with a limit of its own
				w.WriteHeader(http.StatusRequestEntityTooLarge)
			}
			return len(body) > limit
		}
		q.request(slices.Repeat([]string{strings.Repeat("x", 60_000)}, 20)...)
		q.drain()
		limit = 3000
		q.request(slices.Repeat([]string{"short"}, 40)...)
		q.drain()
		q.wantAll()
	})
}

func TestEventRejectedBySIEMIsListedAndDoesNotBlockOthers(t *testing.T) {
	eachReceiver(t, func(t *testing.T, f SIEMExport) {
		q := newTestExport(t, f, 0)
		q.request("one", "two", poison, "four", poison, "six")
		d := q.drain()
		if d.Lost != 2 || d.GivenUp[0].ID != "3" || d.GivenUp[1].ID != "5" || d.Waiting != 0 || d.Error != "" ||
			!strings.Contains(d.GivenUp[0].Error, "rejected with status 4") || len(d.GivenUp[0].Error) < 30 {
			t.Fatalf("%+v", d)
		}
		for _, id := range []string{"1", "2", "4", "5/rejected", "6"} {
			q.find(id)
		}
		if note := q.find("3/rejected"); note.Kind != kindRejected || note.Detail != "RequestFiled" || note.Index != 3 {
			t.Errorf("%+v", note)
		}
	})
}

func TestNoEventIsLostWhenSIEMRefusesEverything(t *testing.T) {
	eachReceiver(t, func(t *testing.T, f SIEMExport) {
		q := newTestExport(t, f, 0)
		q.request("one", "two")
		statuses := []int{400, 401, 403, 404, 413, 422, 429, 500, 503, 307}
		if f.Receiver != "" {
			statuses = append(statuses, 200, 260) // a login page; a Loki that blocks the tenant
		}
		for _, status := range statuses {
			q.mock.intercept = func(w http.ResponseWriter, _ *http.Request, _ []byte) bool {
				w.WriteHeader(status)
				io.WriteString(w, "<p>not\n\ttoday</p>")
				return true
			}
			if d := q.drain(); d.Sent+d.Lost != 0 || !strings.Contains(d.Error, fmt.Sprint(status)) ||
				!strings.HasSuffix(d.Error, ": <p>not today</p>") {
				t.Errorf("%d: %+v", status, d)
			}
		}
		q.mock.intercept = nil
		q.drain()
		q.wantAll()
	})
}

func TestNoEventIsLostWhenSIEMRejectsIntermittently(t *testing.T) {
	for name, rejects := range map[string]func(request int) bool{
		"once":                 func(request int) bool { return request == 1 },
		"one server of two":    func(request int) bool { return request%2 == 1 },
		"two servers of three": func(request int) bool { return request%3 != 2 },
	} {
		q := newTestExport(t, SIEMExport{}, 0)
		q.batch = 1 // as when rows come one by one
		q.request("one", "two")
		q.mock.intercept = func(w http.ResponseWriter, _ *http.Request, _ []byte) bool {
			if rejects(q.mock.requests) {
				w.WriteHeader(http.StatusBadRequest)
			}
			return rejects(q.mock.requests)
		}
		for range 10 {
			q.drain()
		}
		q.mock.rows = slices.DeleteFunc(q.mock.rows, func(s stored) bool { return s.Kind == kindRejected })
		q.wantAll()
		if t.Failed() {
			t.Fatal(name)
		}
	}
}

func TestNoEventIsLostIfSplunkIndexIsWrong(t *testing.T) {
	q := newTestExport(t, SIEMExport{Receiver: "splunk", Endpoint: Endpoint{URL: "?index=nope"}}, 0)
	if d := q.drain(); d.Lost != 0 || q.mock.requests != 1 || !strings.Contains(d.Error, "Incorrect index") {
		t.Errorf("after %d requests: %+v", q.mock.requests, d)
	}
}

func TestRetryAfterLostSIEMResponseCreatesNoDuplicates(t *testing.T) {
	for _, receiver := range []string{"elasticsearch", "loki"} {
		q := newTestExport(t, SIEMExport{Receiver: receiver}, 5*time.Hour)
		for range 12 {
			q.ran(25 * 60)
			q.log.Now += 15 * 60
		}
		q.mock.intercept = func(w http.ResponseWriter, r *http.Request, body []byte) bool {
			if q.mock.requests%2 == 1 {
				q.mock.serve(q.mock, r, body)
				w.WriteHeader(http.StatusGatewayTimeout)
			}
			return q.mock.requests%2 == 1
		}
		for range 14 {
			q.drain()
		}
		q.wantAll()
	}
}

func TestElasticsearchBulkResponseIsCheckedPerItem(t *testing.T) {
	q := newTestExport(t, SIEMExport{Receiver: "elasticsearch"}, 0)
	q.request("one", "busy", "three")
	if d := q.drain(); d.Events != 2 || d.Lost != 0 || !strings.Contains(d.Error, "rejected_execution_exception") {
		t.Errorf("%+v", d)
	}
	if d := q.drain(); d.Events != 4 || d.Error != "" || d.Sent != uint64(len(q.mock.rows)) {
		t.Errorf("%d rows: %+v", len(q.mock.rows), d)
	}
	if !strings.HasPrefix(q.find("2").key, q.deployment()+"-") {
		t.Errorf("the id %s does not name the deployment", q.find("2").key)
	}
}

func TestUserInputCannotChangeElasticsearchFieldTypes(t *testing.T) {
	for _, f := range []format{rowJSON, ocsfJSON} {
		got, err := bulk{format: f}.encode(message{Event: summary.Event{At: 1_800_000_000, Ticket: "2026-12-01",
			Why: "2026-1234", Labels: map[string]string{"a": "x", "a.b": "y"}}})
		for _, want := range []string{`"ticket":"2026-12-01 "`, `"why":"2026-1234"`, `"labels":["a=x","a.b=y"]`,
			`"at":"2027-01-15T08:00:00Z"`} {
			if err != nil || !bytes.Contains(got, []byte(want)) {
				t.Errorf("want %s in %s (%v)", want, got, err)
			}
		}
	}
}

func TestEventsTooOldForLokiOrDatadogStillArrive(t *testing.T) {
	for _, receiver := range []string{"loki", "datadog"} {
		q := newTestExport(t, SIEMExport{Receiver: receiver}, 9*24*time.Hour)
		old := q.ran(0)
		q.log.Now = statement.TimeOf(time.Now().Add(-5 * time.Hour))
		recent := q.ran(0)
		late := q.ran(3 * 3600)
		q.drain()
		q.wantAll()
		if row := q.find(old); row.time.Before(q.log.Now.Std()) || (receiver == "loki" && !strings.Contains(row.labels, "late")) {
			t.Errorf("%s: %+v", receiver, row)
		}
		if statement.TimeOf(q.find(recent).time) != q.log.Now || strings.Contains(q.find(late).labels, "late") {
			t.Errorf("%s: %+v, %+v", receiver, q.find(recent), q.find(late))
		}
		q.log.Now -= 2 * 3600 // a restore sets the time back
		q.request("behind")
		q.drain()
		q.wantAll()
	}
}

func TestRetryAfterIsObeyedUpToAnHour(t *testing.T) {
	q := newTestExport(t, SIEMExport{Receiver: "datadog"}, 0)
	now := time.Now()
	for header, want := range map[string]time.Duration{"600": 10 * time.Minute, "999999": time.Hour, "-5": time.Second,
		now.Add(20 * time.Minute).UTC().Format(http.TimeFormat): 20*time.Minute - time.Second} {
		q.mock.intercept = func(w http.ResponseWriter, _ *http.Request, _ []byte) bool {
			w.Header().Set("Retry-After", header)
			w.WriteHeader(http.StatusTooManyRequests)
			return true
		}
		q.drain()
		if at := q.retries[""].at; at.Before(now.Add(want)) || time.Until(at) > want+time.Second {
			t.Errorf("%s: the next attempt is in %v", header, time.Until(at))
		}
	}
}

func TestSecretsAreRedactedFromSIEMErrorResponses(t *testing.T) {
	basic := base64.StdEncoding.EncodeToString([]byte("feed:my pass"))
	byURL := Endpoint{URLCredential: "secret"}
	byHeader := Endpoint{URL: "https://x", Authorization: "secret"}
	for _, c := range []struct {
		Endpoint
		secret, said, want string
	}{
		{byHeader, "Splunk " + token, "bad Splunk " + token, "bad Splunk ***"},
		{byHeader, token, `bad "` + strings.ReplaceAll(token, "/", `\/`), `bad "***-t0ken\/***`},
		{byHeader, "feed:my pass", basic + " is my pass", "*** is ***"},
		{byHeader, "Basic " + basic, basic + " is my pass", "*** is ***"},
		{byURL, "https://feed:my%20pass@x/hook/T0PSECRET?key=KEY%2B12345", basic + " /hook/T0PSECRET KEY+12345",
			"*** /hook/*** ***"},
		{byHeader, "APIKEY01:", "bad key APIKEY01", "bad key ***"},
		{byHeader, "APIKEY0123456789:X", "bad key APIKEY0123456789", "bad key ***"},
		{byURL, "https://APIKEY01@x", "bad key APIKEY01", "bad key ***"},
		{Endpoint{URL: "https://x/receiver/ZaVnC4dhaV39Tn37"}, "", "no /receiver/ZaVnC4dhaV39Tn37", "no /receiver/***"},
		{byHeader, token, "\x1b[2J\u202e\xff" + strings.Repeat("x", 360) + token, "[2J xxx"},
	} {
		r, err := SIEMExport{Endpoint: c.Endpoint}.route(credential(t, c.secret))
		if err != nil {
			t.Fatal(err)
		}
		got := errorText(r.sender.(webhook).refusal(answer{status: 403, body: []byte(c.said)}, false))
		if !strings.Contains(got, "403 Forbidden: "+c.want) || strings.Contains(got, token[:3]) || len(got) > maxError {
			t.Errorf("want %q, got %q", c.want, got)
		}
	}
}

func TestDefaultPathAndAuthorizationSchemeAreFilledInForEachSIEM(t *testing.T) {
	for _, c := range []struct{ receiver, url, secret, wantURL, want string }{
		{"splunk", "https://x:8088/?index=a", "Splunk t", "https://x:8088/services/collector/event?index=a", "Splunk t"},
		{"opensearch", "https://x/audit/", "u:p w", "https://x/audit/_bulk", "Basic dTpwIHc="},
		{"elasticsearch", "https://x/es/audit/_bulk?pipeline=p", "t", "https://x/es/audit/_bulk?pipeline=p", "ApiKey t"},
		{"elasticsearch", "https://x/_bulk", "Bearer t", "https://x/pim-ssh/_bulk", "Bearer t"},
		{"loki", "https://x/api/push", "1:t", "https://x/api/push", "Basic MTp0"},
	} {
		f := SIEMExport{Receiver: c.receiver, Endpoint: Endpoint{Authorization: "secret"}}
		p, err := newPoster(f.Endpoint, c.url, credential(t, c.secret))
		if err != nil {
			t.Fatal(err)
		}
		receivers[c.receiver](f, p)
		if p.url.String() != c.wantURL || p.header.Get("Authorization") != c.want {
			t.Errorf("%+v: got %s, %s", c, p.url, p.header)
		}
	}
}

func TestInvalidSIEMExportConfigGetsSpecificError(t *testing.T) {
	https := Endpoint{URL: "https://x"}
	syslog := Endpoint{URL: "syslog+tls://x"}
	for want, f := range map[string]SIEMExport{
		"did you mean receiver: splunk": {Endpoint: https, Format: "splunk"},
		"expected jsonl or ocsf":        {Endpoint: https, Format: "cef"},
		"loki or datadog":               {Endpoint: https, Receiver: "elastic"},
		"https:// or syslog+tls://":     {Endpoint: Endpoint{URL: "tcp://x"}},
		"receiver loki requires":        {Endpoint: syslog, Receiver: "loki"},
		"contains the API key":          {Endpoint: https, Receiver: "datadog"},
		"expected now or beginning":     {Endpoint: https, Start: "earliest"},
		"remove one of them":            {Endpoint: Endpoint{URL: "https://x", CA: "a", ServerCert: "b"}},
		"contains no PEM certificate":   {Endpoint: Endpoint{URL: "https://x", ServerCert: os.DevNull}},
		"tenant is only for":            {Endpoint: https, Tenant: "a"},
		"max_line is only for":          {Endpoint: https, MaxLine: 9000},
		"minimum is 2048 bytes":         {Endpoint: syslog, MaxLine: 8},
	} {
		if _, err := f.route(""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

func FuzzAnswer(f *testing.F) {
	f.Add(200, `{"code":0,"items":[{"create":{"status":201}},{"create":{"status":400,"error":{"reason":"x"}}}]}`, "5")
	f.Add(400, `{"text":"`+token+`","code":6}`, "Sat, 26 Dec 2026 09:00:00 GMT")
	f.Add(400, `{"code":6,"invalid-event-number":2}`, "Splunkd")
	p := &poster{httpSender: httpSender{secrets: mask([]string{token})}}
	f.Fuzz(func(t *testing.T, status int, body, header string) {
		a := answer{status: status, server: header, body: []byte(body), retryAfter: retryAfter(header, time.Now())}
		for _, read := range []func(answer, int) (int, error){splunk{poster: p}.taken, bulk{poster: p}.taken} {
			taken, err := read(a, 2)
			if (taken == 2) != (err == nil) || taken < 0 || taken > 2 || (taken == 2 && status != 200) || a.retryAfter < 0 {
				t.Fatalf("%d taken, %v, again in %v", taken, err, a.retryAfter)
			}
			if said := fmt.Sprint(err); len(said) > maxError || !utf8.ValidString(said) || said != text.Printable(said) ||
				strings.Contains(said, token) {
				t.Fatalf("%q", said)
			}
		}
	})
}

func TestSIEMExportNamesTheUserEvenForBreakGlassSessionsAndOldGrants(t *testing.T) {
	q := newTestExport(t, SIEMExport{Format: "ocsf"}, 0)
	g := q.log.AddRequest("alice", "root", "db1", "", "work")
	q.log.Open(g, "bob")
	q.log.Add(&event.GrantLapsed{Grant: g.ID})
	q.log.Now = q.log.Now.Add(9 * statement.Day) // the alert rules forget a request after 7
	entry := statement.Report{What: statement.HostEntered, Service: "sshd", Account: "breakglass", Session: "e-1",
		Items: []string{statement.ItemCustodian + "carol: SHA256:x"}}
	first := len(q.log.Events)
	q.log.Report("db1", entry)
	entry.What = statement.HostLeft
	entry.Items = nil
	q.log.Report("db1", entry)
	q.log.Report("db1", statement.Report{What: statement.SessionRecorded, Grant: string(g.ID), Session: "s-1",
		Anchor: &statement.Anchor{Pieces: 3, Last: true}})
	q.drain()
	for i, want := range []statement.Person{"carol", "carol", "alice"} {
		if row := q.find(fmt.Sprint(first + i)); row.Person != want || row.AsOCSF().User.Name != string(want) {
			t.Errorf("want %s in %+v", want, row)
		}
	}
}
