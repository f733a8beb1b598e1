package summary

import (
	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// OCSF is AsOCSF as a map, with the row itself in "unmapped". Programs that use the released package client call it.
func (e Event) OCSF() map[string]any {
	event := map[string]any{}
	if data, err := json.Marshal(e.AsOCSF(), jsontext.AllowInvalidUTF8(true)); err == nil {
		_ = json.Unmarshal(data, &event) // cannot fail on the output of Marshal
	}
	event["unmapped"] = e
	return event
}
