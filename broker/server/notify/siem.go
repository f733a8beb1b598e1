package notify

import (
	"cmp"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// SIEMExport is a SIEM export: one entry of "feed" in broker.yaml. It gets every event and alert, and retries indefinitely.
type SIEMExport struct {
	Endpoint `yaml:",inline"`
	Receiver string `yaml:"receiver"` // the SIEM product; "" means JSON lines or syslog
	Format   string `yaml:"format"`   // how each event is encoded, whichever SIEM product is used: jsonl or ocsf
	Tenant   string `yaml:"tenant"`   // Loki only
	MaxLine  int    `yaml:"max_line"` // syslog only, in bytes
	Start    string `yaml:"start"`    // where a new export starts: "now" (the default) or "beginning"
}

const startBeginning = "beginning"

const (
	siemBatch = 500     // rows per batch; Datadog accepts at most 1000
	maxBatch  = 900_000 // bytes per batch; some Splunk servers accept at most 1 000 000
)

var formats = map[string]format{"": rowJSON, "jsonl": rowJSON, "ocsf": ocsfJSON}

var receivers = map[string]func(SIEMExport, *poster) sender{"": newLines, "splunk": newSplunk, "elasticsearch": newBulk,
	"opensearch": newBulk, "loki": newLoki, "datadog": newDatadog}

func (f SIEMExport) route(dir credentials) (route, error) {
	r := route{topics: []string{everything}, severity: policy.Info, batch: siemBatch}
	address, err := f.url(dir)
	if err := cmp.Or(err, f.check(address)); err != nil {
		return r, err
	}
	if !isHTTP(address) {
		r.sender, err = newSyslog(f, address, dir, formats[f.Format])
		return r, err
	}
	client, err := newPoster(f.Endpoint, address, dir)
	if err == nil {
		r.sender = receivers[f.Receiver](f, client)
	}
	return r, err
}

func (f SIEMExport) check(address string) error {
	switch isSyslog := strings.HasPrefix(address, syslogScheme); {
	case formats[f.Format] == nil && receivers[f.Format] != nil:
		return fmt.Errorf("invalid format %q: expected jsonl or ocsf; did you mean receiver: %[1]s?", f.Format)
	case formats[f.Format] == nil:
		return fmt.Errorf("invalid format %q: expected jsonl or ocsf", f.Format)
	case receivers[f.Receiver] == nil:
		return fmt.Errorf("invalid receiver %q: expected splunk, elasticsearch, opensearch, loki or datadog", f.Receiver)
	case f.Start != "" && f.Start != "now" && f.Start != startBeginning:
		return fmt.Errorf("invalid start %q: expected now or beginning", f.Start)
	case !isSyslog && !isHTTP(address):
		return errors.New("the URL must begin with https:// or " + syslogScheme)
	case isSyslog && f.Receiver != "":
		return fmt.Errorf("receiver %s requires a URL that begins with https://", f.Receiver)
	case f.Receiver == "datadog" && f.Authorization == "":
		return errors.New("receiver datadog requires authorization: a credential that contains the API key")
	case f.Tenant != "" && f.Receiver != "loki":
		return errors.New("tenant is only for receiver loki: remove it")
	case f.MaxLine != 0 && !isSyslog:
		return errors.New("max_line is only for " + syslogScheme + ": remove it")
	}
	return nil
}

// newLines returns a sender of JSON lines, for a SIEM export without a "receiver" setting.
func newLines(f SIEMExport, client *poster) sender {
	return webhook{client, "application/x-ndjson", formats[f.Format], aboutRows}
}

// aboutRows lists the statuses with which a SIEM may reject the content of a batch.
var aboutRows = []int{http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity}

// format converts a row into the value that is encoded as JSON.
type format func(summary.Event) any

func rowJSON(row summary.Event) any  { return row }
func ocsfJSON(row summary.Event) any { return row.AsOCSF() }

// marshal encodes JSON deterministically, because Loki detects duplicate rows by their bytes.
func marshal(value any, options ...json.Options) ([]byte, error) {
	data, err := json.Marshal(value, append(options, json.Deterministic(true))...)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errRejected, err)
	}
	return data, nil
}

// encodeSome encodes the first messages, as many as fit into maxBatch. It returns at least one, or an error.
func encodeSome(batch []message, encode func(message) ([]byte, error)) (entries [][]byte, err error) {
	size := 0
	for _, m := range batch {
		entry, err := encode(m)
		size += len(entry) + 1
		if len(entries) > 0 && (err != nil || size > maxBatch) {
			break
		} else if err != nil {
			return nil, err
		}
		entries = append(entries, entry)
	}
	return entries, nil
}

// longestLate limits how far an event may be backdated in a SIEM. If an event claims to have happened more than this
// long before the brokers logged it, the time of logging is used instead (see stamp).
const longestLate = 30 * statement.Day

// stamp returns a row's timestamp for a SIEM. That is normally when the event happened. But hosts report that time
// themselves, and could lie to hide a row in a period that nobody searches. So the time of logging is used instead if
// the reported time is after it, or more than "late" seconds before it.
func stamp(row summary.Event, late statement.Seconds) statement.Time {
	if happened := row.When(); happened <= row.At && row.At.Sub(happened) <= late {
		return happened
	}
	return row.At
}

// host returns the value for a SIEM's "host" field. For a host's report, that is the host's name. For any other event,
// it is "pim-ssh".
func (m message) host() string {
	if m.Kind == "HostReported" {
		return string(m.Hosts[0])
	}
	return "pim-ssh"
}
