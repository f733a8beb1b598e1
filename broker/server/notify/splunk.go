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
var splunkAboutRows = []int{6, 12, 13, 15}

func (s splunk) send(ctx context.Context, batch []message) (int, error) {
	events, err := encodeSome(batch, func(m message) ([]byte, error) {
		return marshal(splunkEvent{int64(stamp(m.Event, longestLate)), m.host(), "pim-ssh:" + m.deployment, s.sourceType,
			s.format(m.Event)})
	})
	if err != nil {
		return 0, err
	}
	a, err := s.post(ctx, batch[:len(events)], "application/json", joinLines(events))
	if err != nil {
		return 0, err
	}
	return s.taken(a, len(events))
}

// taken reads an answer. The events before an invalid one count as not taken, because not every collector keeps them.
func (s splunk) taken(a answer, sent int) (int, error) {
	said := struct {
		Code int `json:"code"`
	}{Code: -1}
	if json.Unmarshal(a.body, &said) == nil && a.status == http.StatusOK && said.Code == 0 {
		return sent, nil
	}
	return 0, s.refusal(a, a.status == http.StatusRequestEntityTooLarge ||
		a.status == http.StatusBadRequest && slices.Contains(splunkAboutRows, said.Code))
}
