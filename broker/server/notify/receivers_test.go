package notify

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker/rules/summary"
)

// This file has mocks of the receivers, each written from the sources that its comment names.

const (
	token  = "s3cr3t-t0ken/0123456789"
	poison = "poison" // every mock rejects a row with this word
)

// stored is a row that a mock has accepted.
type stored struct {
	summary.Event
	key    string // the key by which the receiver detects duplicates; empty if it does not
	time   time.Time
	labels string
}

type mock struct {
	serve func(m *mock, r *http.Request, body []byte) (status int, text string)

	mu       sync.Mutex // guards the rest
	rows     []stored
	requests int
	// If set, intercept sees each request first, and reports whether it has answered it.
	intercept func(w http.ResponseWriter, r *http.Request, body []byte) bool
}

var mocks = map[string]func(*mock, *http.Request, []byte) (int, string){"": (*mock).lines, "splunk": (*mock).splunk,
	"elasticsearch": (*mock).bulk, "loki": (*mock).loki, "datadog": (*mock).datadog}

func (m *mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	m.requests++
	if m.intercept == nil || !m.intercept(w, r, body) {
		status, text := m.serve(m, r, body)
		w.WriteHeader(status)
		io.WriteString(w, text)
	}
}

// store saves a row, which may be in our format or in OCSF, and reports whether it is new.
func (m *mock) store(document []byte, s stored) bool {
	var ocsf struct {
		Row jsontext.Value `json:"unmapped"`
	}
	if json.Unmarshal(document, &ocsf) == nil && ocsf.Row != nil {
		document = ocsf.Row
	}
	if json.Unmarshal(document, &s.Event) != nil {
		s.ID = "unreadable"
	}
	if s.key != "" && slices.ContainsFunc(m.rows, func(other stored) bool { return other.key == s.key }) {
		return false
	}
	m.rows = append(m.rows, s)
	return true
}

func isPoison(document []byte) bool { return bytes.Contains(document, []byte(poison)) }

func (m *mock) lines(r *http.Request, body []byte) (int, string) {
	if r.Header.Get("Authorization") != token || r.Header.Get("Content-Type") != "application/x-ndjson" {
		return 401, "who is " + r.Header.Get("Authorization")
	} else if isPoison(body) {
		return 422, "bad row"
	}
	for line := range bytes.Lines(body) {
		m.store(line, stored{})
	}
	return 200, ""
}

// splunk follows the collector's REST reference and its table of status codes.
func (m *mock) splunk(r *http.Request, body []byte) (int, string) {
	switch authorization := r.Header.Get("Authorization"); {
	case r.URL.Path != "/services/collector/event":
		return 404, `{"text":"The requested URL was not found on this server.","code":404}`
	case !strings.HasPrefix(authorization, "Splunk "):
		return 401, `{"text":"Invalid authorization","code":3}`
	case authorization != "Splunk "+token:
		return 403, `{"text":"Invalid token","code":4}`
	case r.URL.Query().Has("index"):
		return 400, `{"text":"Incorrect index","code":7,"invalid-event-number":0}`
	case len(body) > 1_000_000:
		return 413, ""
	}
	for n, line := range slices.Collect(bytes.Lines(body)) {
		var e struct {
			Time                     int64
			Host, Source, Sourcetype string
			Event                    jsontext.Value
		}
		if json.Unmarshal(line, &e, json.MatchCaseInsensitiveNames(true), json.RejectUnknownMembers(true)) != nil ||
			e.Event == nil || isPoison(line) {
			return 400, fmt.Sprintf(`{"text":"Invalid data format","code":6,"invalid-event-number":%d}`, n)
		}
		m.store(e.Event, stored{time: time.Unix(e.Time, 0), labels: e.Host})
	}
	return 200, `{"text":"Success","code":0}`
}

// bulk answers as OpenSearch 2.19 does; TestSIEMExportDeliversEachEventOnceToOpenSearch runs the real server. In the
// first request, a row that contains "busy" is rejected as if the queue were full.
func (m *mock) bulk(r *http.Request, body []byte) (int, string) {
	lines := slices.Collect(bytes.Lines(body))
	if r.Header.Get("Authorization") != "ApiKey "+token {
		return 401, `{"error":{"type":"security_exception"},"status":401}`
	} else if r.URL.Path != "/pim-ssh/_bulk" || len(lines)%2 != 0 || !bytes.HasSuffix(body, []byte("\n")) {
		return 400, `{"error":{"type":"illegal_argument_exception"},"status":400}`
	}
	var items []string
	for pair := range slices.Chunk(lines, 2) {
		var action map[string]map[string]string
		var document struct {
			Time time.Time `json:"@timestamp"`
		}
		item := `"status":201`
		switch {
		case json.Unmarshal(pair[0], &action) != nil || json.Unmarshal(pair[1], &document) != nil || isPoison(pair[1]):
			item = `"status":400,"error":{"type":"mapper_parsing_exception","reason":"failed to parse field [why]"}`
		case m.requests == 1 && bytes.Contains(pair[1], []byte("busy")):
			item = `"status":429,"error":{"type":"rejected_execution_exception"}`
		case !m.store(pair[1], stored{key: action["create"]["_id"], time: document.Time}):
			item = `"status":409,"error":{"type":"version_conflict_engine_exception"}`
		}
		items = append(items, `{"create":{`+item+`}}`)
	}
	all := strings.Join(items, ",")
	return 200, fmt.Sprintf(`{"took":1,"errors":%t,"items":[%s]}`, strings.Contains(all, "error"), all)
}

// loki follows pkg/distributor/validator.go and pkg/ingester/stream.go of Loki 3, with the default limits: it keeps the
// valid entries of a request that it refuses.
func (m *mock) loki(r *http.Request, body []byte) (int, string) {
	var push struct {
		Streams []struct {
			Stream map[string]string `json:"stream"`
			Values [][2]string       `json:"values"`
		} `json:"streams"`
	}
	switch {
	case r.Header.Get("Authorization") != "Bearer "+token:
		return 401, "authentication error"
	case r.Header.Get("X-Scope-OrgID") != "bank":
		return 401, "no org id"
	case r.URL.Path != "/loki/api/v1/push" || r.Header.Get("Content-Type") != "application/json" ||
		json.Unmarshal(body, &push) != nil:
		return 400, "cannot parse"
	}
	refusal := ""
	for _, s := range push.Streams {
		labels := fmt.Sprint(s.Stream)
		for _, entry := range s.Values {
			nanoseconds, _ := strconv.ParseInt(entry[0], 10, 64)
			at := time.Unix(0, nanoseconds)
			switch {
			case time.Since(at) > 168*time.Hour:
				refusal = fmt.Sprintf("entry for stream '%s' has timestamp too old: %v", labels, at)
			case time.Until(at) > 10*time.Minute:
				refusal = fmt.Sprintf("entry for stream '%s' has timestamp too new: %v", labels, at)
			case len(entry[1]) > 256<<10 || isPoison([]byte(entry[1])):
				refusal = fmt.Sprintf("Max entry size '262144' bytes exceeded for stream '%s'", labels)
			case slices.ContainsFunc(m.rows, func(o stored) bool { return o.labels == labels && o.time.Sub(at) > time.Hour }):
				refusal = fmt.Sprintf("entry with timestamp %v ignored, reason: 'entry too far behind'", at)
			default:
				m.store([]byte(entry[1]), stored{key: labels + entry[0] + entry[1], time: at, labels: labels})
			}
		}
	}
	if refusal != "" {
		return 400, refusal
	}
	return 204, ""
}

// datadog follows "Send logs" in the reference of Datadog's API, version 2.
func (m *mock) datadog(r *http.Request, body []byte) (int, string) {
	var logs []struct {
		Message, Hostname string
		Timestamp         int64
		Pim, OCSF         jsontext.Value
	}
	switch {
	case r.Header.Get("DD-API-KEY") != token || r.Header.Get("Authorization") != "":
		return 403, `{"errors":[{"status":"403","title":"Forbidden"}]}`
	case r.URL.Path != "/api/v2/logs" || json.Unmarshal(body, &logs, json.MatchCaseInsensitiveNames(true)) != nil ||
		isPoison(body):
		return 400, `{"errors":[{"status":"400","title":"Bad Request"}]}`
	case len(body) > 5_000_000 || len(logs) > 1000:
		return 413, ""
	}
	for _, log := range logs {
		if at := time.UnixMilli(log.Timestamp); time.Since(at) <= 18*time.Hour && log.Message != "" {
			m.store([]byte(cmp.Or(string(log.Pim), string(log.OCSF))), stored{time: at, labels: log.Hostname})
		}
	}
	return 202, "{}"
}
