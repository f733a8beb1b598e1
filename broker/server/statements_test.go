package server

import (
	"bytes"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// request sends one HTTP request as written and returns status and body.
func (s *testBroker) request(method, target string, header http.Header, body io.Reader) (int, string) {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), method, "https://"+s.address, body)
	s.must(err)
	request.URL.Opaque = target // sent as written, never cleaned
	if header != nil {
		request.Header = header
	}
	pins := []statement.Key{s.deployment.Chain.Current().Brokers["b1"].Identity}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: api.ClientTLS(api.ProtocolHTTP, pins, nil)},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	defer client.CloseIdleConnections()
	response, err := client.Do(request)
	s.must(err)
	defer response.Body.Close()
	output, err := io.ReadAll(response.Body)
	s.must(err)
	return response.StatusCode, string(output)
}

// TestMalformedMessagesAreCountedButNotWrittenToAuditLog posts bodies that are no well-signed statement. None may leave
// an event.
func TestMalformedMessagesAreCountedButNotWrittenToAuditLog(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	good, err := json.Marshal(s.deployment.SignRequest("alice", "web-deploy", "web1", 60, brokertest.Key(t), nil))
	s.must(err)
	respelt := s.deployment.SignRequest("alice", "web-deploy", "web1", 60, brokertest.Key(t), nil)
	respelt.Payload = append([]byte(" "), respelt.Payload...)
	spaced, err := json.Marshal(respelt)
	s.must(err)
	head := readHead(s.deployment.Head(statement.KindRead, "alice"))
	read, err := json.Marshal(s.deployment.Sign(statement.Read{Head: head, Method: "GET", PathAndQuery: "/v1/whoami",
		BodySHA256: statement.HashOf(nil)}, "alice"))
	s.must(err)
	before := s.events()
	counted := s.server.Malformed()
	wrong := map[string]string{
		"nothing":                         "",
		"no JSON":                         "statement",
		"an array":                        "[]",
		"null":                            "null",
		"a number":                        "1",
		"an empty object":                 "{}",
		"an unknown field":                strings.Replace(string(good), `{"payload"`, `{"extra":1,"payload"`, 1),
		"a doubled field":                 strings.Replace(string(good), `{"payload"`, `{"payload":"","payload"`, 1),
		"a case variant of a field":       strings.Replace(string(good), `"payload"`, `"Payload"`, 1),
		"trailing data":                   string(good) + "{}",
		"two statements":                  string(good) + string(good),
		"invalid UTF-8":                   strings.Replace(string(good), `"payload"`, "\"payl\xffad\"", 1),
		"base64 that is not standard":     strings.Replace(string(good), `"payload":"`, `"payload":"-_`, 1),
		"a payload that is spelt anew":    string(spaced),
		"a signature over something else": strings.Replace(string(good), `"payload":"`, `"payload":"AAAA`, 1),
		"no signatures": string(good[:bytes.Index(good, []byte(`,"signatures"`))]) +
			`,"signatures":[]}`,
		"the same signature twice":   doubleSignature(string(good)),
		"a read, which nobody files": string(read),
		"deep nesting":               strings.Repeat("[", 10_000),
	}
	for name, body := range wrong {
		t.Run(name, func(t *testing.T) {
			status, output := s.request(http.MethodPost, "/v1/statements", nil, strings.NewReader(body))
			if status != http.StatusBadRequest || !strings.Contains(output, `"kind":"invalid"`) {
				t.Errorf("%d %s", status, output)
			}
		})
	}
	if s.events() != before {
		t.Errorf("%d events came of it", s.events()-before)
	}
	if more := s.server.Malformed() - counted; more != uint64(len(wrong)) {
		t.Errorf("%d of %d were counted", more, len(wrong))
	}
	if status, output := s.request(http.MethodPost, "/v1/statements", nil,
		bytes.NewReader(good)); status != http.StatusOK {
		t.Errorf("the unspoilt statement: %d %s", status, output)
	}
}

func doubleSignature(body string) string {
	at := strings.Index(body, `"signatures":[`) + len(`"signatures":[`)
	one := strings.TrimSuffix(body[at:], "]}")
	return body[:at] + one + "," + one + "]}"
}

func readHead(head statement.Head) statement.Head {
	head.NotAfter = head.Created + api.ReadLife
	return head
}

// TestNonCanonicalPathsMethodsAndQueriesAreRefused asks for the same things with other paths, methods and queries.
func TestNonCanonicalPathsMethodsAndQueriesAreRefused(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	for name, ask := range map[string]struct {
		method, target string
		status         int
	}{
		"as listed":                 {"GET", "/v1/policy?after=0", 200},
		"without its query":         {"GET", "/v1/policy", 200},
		"HEAD for GET":              {"HEAD", "/v1/policy", 404},
		"POST for GET":              {"POST", "/v1/policy", 404},
		"GET for POST":              {"GET", "/v1/statements", 404},
		"a trailing slash":          {"GET", "/v1/policy/", 404},
		"a doubled slash":           {"GET", "/v1//policy", 404},
		"a dot segment":             {"GET", "/v1/./policy", 404},
		"a climbing segment":        {"GET", "/v1/x/../policy", 404},
		"an escaped letter":         {"GET", "/v1/%70olicy", 404},
		"a name with a percent":     {"GET", "/v1/subjects/zo%25c3%25ab@corp", 403},
		"an escaped slash":          {"GET", "/v1%2fpolicy", 404},
		"other case":                {"GET", "/v1/Policy", 404},
		"another version":           {"GET", "/v2/policy", 404},
		"nothing":                   {"GET", "/", 404},
		"an unlisted route":         {"GET", "/v1/enrol", 404},
		"debugging":                 {"GET", "/debug/pprof/", 404},
		"an unknown query":          {"GET", "/v1/policy?revision=1", 400},
		"the same query twice":      {"GET", "/v1/policy?after=0&after=1", 400},
		"an escaped query":          {"GET", "/v1/policy?after=%30", 400},
		"a query that is no number": {"GET", "/v1/policy?after=x", 400},
		"a padded number":           {"GET", "/v1/policy?after=00", 400},
		"a negative number":         {"GET", "/v1/policy?after=-1", 400},
		"a semicolon":               {"GET", "/v1/policy?after=0;x=1", 400},
	} {
		t.Run(name, func(t *testing.T) {
			if status, output := s.request(ask.method, ask.target, nil, nil); status != ask.status {
				t.Errorf("%d %s, want %d", status, output, ask.status)
			}
		})
	}
	if status, _ := s.request(http.MethodGet, "/v1/policy", nil,
		strings.NewReader("body")); status != http.StatusBadRequest {
		t.Errorf("a body on a read: %d", status)
	}
}

// TestConcurrentDuplicateSubmissionsAreAppliedOnce files the same bytes many times at once.
func TestConcurrentDuplicateSubmissionsAreAppliedOnce(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	ask := s.deployment.SignRequest("alice", "web-deploy", "web1", 60, brokertest.Key(t), nil)
	first := s.mustSubmit(ask)
	after := s.events()
	answers := make(chan string, 16)
	for range cap(answers) {
		go func() {
			answer, err := s.clientOf("").Submit(t.Context(), ask)
			answers <- fmt.Sprintf("%d %s %s %v", answer.Index, answer.Request, *answer.Grant, err)
		}()
	}
	want := fmt.Sprintf("%d %s %s <nil>", first.Index, first.Request, *first.Grant)
	for range cap(answers) {
		if got := <-answers; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if s.events() != after {
		t.Errorf("%d more events", s.events()-after)
	}
}
