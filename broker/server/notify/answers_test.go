package notify

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
)

func TestEventsCountAsDeliveredOnlyIfSIEMConfirmsThem(t *testing.T) {
	for _, c := range []struct {
		receiver    string
		status      int
		body        string
		isConfirmed bool
	}{
		// https://github.com/open-telemetry/opentelemetry-collector-contrib/issues/51393
		{"splunk", 200, `{"text":"HEC queue is approaching its capacity limit","code":24}`, true},
		{"splunk", 200, `{"text":"HEC ACK is approaching its capacity limit","code":25}`, true},
		{"splunk", 429, `{"text":"HEC queue is at capacity","code":26}`, false},
		{"splunk", 200, `{"text":"HEC is healthy","code":17}`, false},
		// https://github.com/splunk/splunk-connect-for-kubernetes/issues/474
		{"splunk", 503, `{"text":"Server is busy","code":9,"invalid-event-number":0}`, false},
		// https://github.com/signalfx/splunk-otel-collector-chart/issues/935
		{"splunk", 400, `{"text":"Incorrect index","code":7,"invalid-event-number":1}`, false},
		{"splunk", 400, `{"text":"Invalid data format","code":6,"invalid-event-number":999}`, false},
		{"splunk", 400, `{"text":"Invalid data format","code":6,"invalid-event-number":-1}`, false},
		// Unsupported, because any web server can answer like this:
		// https://github.com/open-telemetry/opentelemetry-collector-contrib/issues/29745
		{"splunk", 200, "", false},
		{"datadog", 200, "{}\n", true}, // version 1 of the intake
		{"datadog", 200, "", false},
	} {
		q := newTestExport(t, SIEMExport{Receiver: c.receiver}, 0)
		q.request("one", "two")
		q.mock.intercept = func(w http.ResponseWriter, _ *http.Request, _ []byte) bool {
			w.Header().Set("Server", "Splunkd")
			w.WriteHeader(c.status)
			io.WriteString(w, c.body)
			return true
		}
		if d := q.drain(); d.Lost != 0 || (d.Sent > 0) != c.isConfirmed || (d.Error == "") != c.isConfirmed {
			t.Errorf("%+v: %+v", c, d)
		}
	}
}

// https://github.com/moby/moby/issues/35862
func TestSplunkStoresNoDuplicatesIfBatchContainsAnInvalidEvent(t *testing.T) {
	for server, keepsThem := range map[string]bool{"Splunkd": true, "another collector": false} {
		q := newTestExport(t, SIEMExport{Receiver: "splunk"}, 0)
		q.request("one", "two", poison, "four")
		q.mock.intercept = func(w http.ResponseWriter, r *http.Request, body []byte) bool {
			before := q.mock.rows
			status, text := q.mock.splunk(r, body)
			if status != http.StatusOK && !keepsThem {
				q.mock.rows = before
			}
			w.Header().Set("Server", server)
			w.WriteHeader(status)
			io.WriteString(w, text)
			return true
		}
		q.drain()
		if got := q.eventIDs(); !slices.Equal(got, []string{"0", "1", "2", "3/rejected", "4"}) {
			t.Errorf("%s stored %v", server, got)
		}
	}
}

// eventIDs returns the ids of the rows at the receiver, without alerts.
func (q *testExport) eventIDs() (ids []string) {
	for _, row := range q.mock.rows {
		if !strings.HasPrefix(row.ID, "a-") {
			ids = append(ids, row.ID)
		}
	}
	return ids
}

func TestSIEMExportRetriesUntilProblemWithSIEMsIndexIsFixed(t *testing.T) {
	const fieldLimit = `{"type":"illegal_argument_exception","reason":"Limit of total fields [1000] has been exceeded"}`
	for name, c := range map[string]struct {
		refused string // a text in the documents that fail
		status  int
		cause   string
	}{
		// https://github.com/elastic/elasticsearch-py/issues/552
		"too many fields": {`"why"`, 400, fieldLimit},
		"too many fields, as the cause of a parsing error": {`"why"`, 400,
			`{"type":"document_parsing_exception","reason":"failed to parse","caused_by":` + fieldLimit + `}`},
		"a template in which a field is an object": {`"why"`, 400, `{"type":"mapper_parsing_exception",` +
			`"reason":"object mapping for [why] tried to parse field [why] as object, but found a concrete value"}`},
		"a strict mapping":         {`"why"`, 400, `{"type":"strict_dynamic_mapping_exception"}`},
		"a broken ingest pipeline": {`"why"`, 400, `{"type":"script_exception","reason":"runtime error"}`},
		// https://github.com/elastic/elasticsearch/issues/70349
		"too many shards": {"", 400, `{"type":"illegal_argument_exception","reason":"[3141]/[3000] maximum shards open;"}`},
		// https://github.com/mozilla-services/lua_sandbox_extensions/pull/311
		"a read-only index": {"", 403, `{"type":"cluster_block_exception"}`},
	} {
		t.Run(name, func(t *testing.T) {
			q := newTestExport(t, SIEMExport{Receiver: "elasticsearch"}, 0)
			q.batch = 1
			q.request("one", "two")
			q.mock.intercept = func(w http.ResponseWriter, _ *http.Request, body []byte) bool {
				isRefused := bytes.Contains(body, []byte(c.refused))
				if isRefused {
					fmt.Fprintf(w, `{"errors":true,"items":[{"create":{"status":%d,"error":%s}}]}`, c.status, c.cause)
				}
				return isRefused
			}
			if d := q.drain(); !strings.Contains(d.Error, c.cause) {
				t.Errorf("%+v", d)
			}
			q.mock.intercept = nil
			q.drain()
			q.wantAll()
		})
	}
}

func TestSlackMessagesWaitUntilTheAppMayPost(t *testing.T) {
	bot := chatCases["slack bot"]
	chat := newTestChat(t, bot, bot.urls[0])
	for _, code := range []string{"not_in_channel", "restricted_action", "action_prohibited", "posting_to_general_channel_denied"} {
		chat.with(func() {
			chat.intercept = func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"ok":false,"error":%q}`, code) }
		})
		chat.fail(false, requestMessage(1, ""))
	}
}
