package summary

import (
	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// OCSF is like AsOCSF, but returns a map, with e itself under the key "unmapped". It is kept for external programs that
// use our released client package.
func (e Event) OCSF() map[string]any {
	event := map[string]any{}
	if data, err := json.Marshal(e.AsOCSF(), jsontext.AllowInvalidUTF8(true)); err == nil {
		_ = json.Unmarshal(data, &event) // cannot fail on the output of Marshal
	}
	event["unmapped"] = e
	return event
}
