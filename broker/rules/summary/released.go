package summary

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
)

// OCSF is like AsOCSF, but returns the event as a map. The key "unmapped" holds e itself. This method exists only for
// backward compatibility with programs that use our client package.
func (e Event) OCSF() map[string]any {
	event := map[string]any{}
	if data, err := json.Marshal(e.AsOCSF(), jsontext.AllowInvalidUTF8(true)); err == nil {
		_ = json.Unmarshal(data, &event) // cannot fail on the output of Marshal
	}
	event["unmapped"] = e
	return event
}
