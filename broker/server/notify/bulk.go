package notify

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
)

// bulk sends to the bulk API of Elasticsearch or OpenSearch. It creates each document with a fixed ID, so a row that is
// sent twice is stored once, and the export's account needs no permission to overwrite documents.
type bulk struct {
	*poster
	format format
}

func newBulk(f SIEMExport, client *poster) sender {
	index := strings.TrimSuffix(strings.TrimRight(client.url.Path, "/"), "/_bulk")
	if index == "" {
		index = "/pim-ssh"
	}
	client.url.Path = index + "/_bulk"
	client.defaultScheme("ApiKey")
	return bulk{client, formats[f.Format]}
}

// Elasticsearch fixes a field's type when it sees the first value, and then rejects values of any other type. To keep
// user input from deciding a type, labels are sent as a list instead of as field names. Text that looks like a date
// gets a trailing space, so that it is still treated as text.
var (
	likeDate   = regexp.MustCompile(`^[+-]?\d{4,}(T|[-/]\d\d($|[-/T]))`)
	fixedTypes = json.WithMarshalers(json.JoinMarshalers(
		json.MarshalToFunc(func(to *jsontext.Encoder, labels map[string]string) error {
			return json.MarshalEncode(to, text.Labels(labels))
		}),
		json.MarshalToFunc(func(to *jsontext.Encoder, text string) error {
			if likeDate.MatchString(text) {
				text += " "
			}
			return to.WriteToken(jsontext.String(text))
		})))
)

func (b bulk) send(ctx context.Context, batch []message) (int, error) {
	sent, a, err := b.post(ctx, batch, "application/x-ndjson", b.encode, joinLines)
	if err != nil {
		return 0, err
	}
	return b.taken(a, sent)
}

func (b bulk) encode(m message) ([]byte, error) {
	document, err := marshal(b.format(m.Event), fixedTypes)
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, `{"create":{"_id":"%s-%s"}}`+"\n"+`{"@timestamp":"%s",%s`, m.deployment, m.ID,
		stamp(m.Event, longestLate), document[1:]), nil
}

type bulkAnswer struct {
	Items []struct {
		Create struct {
			Status int            `json:"status"`
			Error  jsontext.Value `json:"error"`
		} `json:"create"`
	} `json:"items"`
}

// bulkAboutValue matches the errors that are caused by a value in one document. Status 400 alone is not enough, because
// it may also mean a fixable problem with the index, such as a field limit or a strict mapping.
var bulkAboutValue = regexp.MustCompile(`failed to parse field \[|immense term`)

// taken returns how many leading rows were stored. It checks each item of the response, because the status is 200 even
// if no row was stored. All rows after the first failure are sent again.
func (b bulk) taken(a answer, sent int) (int, error) {
	var said bulkAnswer
	if a.status != http.StatusOK || json.Unmarshal(a.body, &said, jsontext.AllowInvalidUTF8(true)) != nil ||
		len(said.Items) != sent {
		return 0, b.refusal(a, slices.Contains(aboutRows, a.status))
	}
	for i, item := range said.Items {
		if status := item.Create.Status; status/100 != 2 && status != http.StatusConflict { // 409: the row is already stored
			a.status = status
			a.body = item.Create.Error
			return i, b.refusal(a, status == http.StatusRequestEntityTooLarge ||
				(status == http.StatusBadRequest && bulkAboutValue.Match(a.body)))
		}
	}
	return sent, nil
}
