package notify

import (
	"context"
	"encoding/json/v2"
	"net/http"
	"slices"
)

// splunk sends to Splunk's HTTP Event Collector. Events go to the token's default index, unless the URL has an index
// parameter.
type splunk struct {
	*poster
	format     format
	sourceType string
}

func newSplunk(f SIEMExport, client *poster) sender {
	client.defaultPath("/services/collector/event")
	client.defaultScheme("Splunk")
	if f.Format == "ocsf" {
		return splunk{client, ocsfJSON, "pim-ssh:ocsf"}
	}
	return splunk{client, rowJSON, "pim-ssh"}
}

type splunkEvent struct {
	Time       int64  `json:"time"`
	Host       string `json:"host"`
	Source     string `json:"source"`
	SourceType string `json:"sourcetype"`
	Event      any    `json:"event"`
}

// splunkAboutRows lists the collector's error codes for a bad event: invalid format, missing event, blank event and
// invalid fields. Other codes with status 400 concern the token's settings, such as 7 (index) and 10
// (acknowledgements).
var splunkAboutRows = []int{splunkInvalidData, 12, 13, 15}

const splunkInvalidData = 6

// splunkAccepted lists the response codes that mean the events were stored: 0 for success, and 24 and 25 for success
// while a queue is nearly full. HTTP status 200 is not enough, because Splunk's health check URL also returns it (with
// code 17) and stores nothing.
var splunkAccepted = []int{0, 24, 25}

func (s splunk) send(ctx context.Context, batch []message) (int, error) {
	encode := func(m message) ([]byte, error) {
		return marshal(splunkEvent{int64(stamp(m.Event, longestLate)), m.host(), "pim-ssh:" + m.deployment, s.sourceType,
			s.format(m.Event)})
	}
	sent, a, err := s.post(ctx, batch, "application/json", encode, joinLines)
	if err != nil {
		return 0, err
	}
	return s.taken(a, sent)
}

// taken returns how many events of a batch were stored, according to the response. If one event is invalid, the events
// before it count as stored only if the server is really Splunk. Other Splunk-compatible collectors may discard them.
func (s splunk) taken(a answer, sent int) (int, error) {
	said := struct {
		Code    int `json:"code"`
		Invalid int `json:"invalid-event-number"`
	}{Code: -1}
	if json.Unmarshal(a.body, &said) == nil && a.status == http.StatusOK && slices.Contains(splunkAccepted, said.Code) {
		return sent, nil
	}
	kept := 0
	if a.server == "Splunkd" && said.Code == splunkInvalidData && said.Invalid > 0 && said.Invalid < sent {
		kept = said.Invalid
	}
	return kept, s.refusal(a, a.status == http.StatusRequestEntityTooLarge ||
		(a.status == http.StatusBadRequest && slices.Contains(splunkAboutRows, said.Code)))
}
