package notify

import (
	"context"
	"net/http"
	"slices"

	"github.com/go-json-experiment/json"
)

// splunk sends to the HTTP Event Collector. The index is the token's, or index in the URL's query.
type splunk struct {
	*poster
	format     format
	sourceType string
}

func newSplunk(f Feed, client *poster) sender {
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

// splunkAboutRows are the collector's codes that blame an event: its form, no event, a blank one, its fields. Others
// with the status 400 blame the token, such as 7 for its index and 10 for acknowledgements.
var splunkAboutRows = []int{splunkInvalidData, 12, 13, 15}

const splunkInvalidData = 6

// splunkAccepted are the codes for success, and for success while a queue is nearly full. The health check's code 17
// has the status 200 too, but stores nothing.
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

// taken reads an answer. Splunk itself keeps the events before an invalid one, but not every compatible collector does.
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
