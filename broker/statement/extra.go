package statement

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"slices"

	"fmt"
)

// maxExtra is the size limit of an Extra, in bytes.
const maxExtra = 2048

// Extra is a JSON object with additional fields for a Report or Restore message. It lets a later release add a field
// without a new rules version. It is either "", or a non-empty object in the canonical form of RFC 8785. It requires
// rules version 7.
//
// Programs pass the whole object on, but ignore the fields that they do not know. So no field in it may ever affect
// access or any other decision of the brokers, or cause a message to be refused. Code must also cope with an empty
// Extra, because hosts omit it under older rules versions.
type Extra string

// MarshalJSON writes the object itself.
func (e Extra) MarshalJSON() ([]byte, error) { return []byte(cmp.Or(e, "null")), nil }

// UnmarshalJSON stores the value verbatim. It is validated later, with the rest of the message.
func (e *Extra) UnmarshalJSON(value []byte) error {
	*e = Extra(value)
	if *e == "null" {
		*e = ""
	}
	return nil
}

func (e Extra) check() error {
	if e == "" {
		return nil
	}
	if err := CheckText(string(e), maxExtra); err != nil {
		return inField("extra", err)
	}
	var members map[string]any // decoding into this also rejects out-of-range numbers
	canonical := jsontext.Value(e)
	if json.Unmarshal(canonical, &members) != nil || len(members) == 0 || canonical.Canonicalize() != nil ||
		string(canonical) != string(e) {
		return fmt.Errorf("extra %.40q: expected a JSON object with at least one member, in the form of RFC 8785", e)
	}
	return nil
}

// endExtra is the JSON structure of the Extra field in a GrantEnded report. Its fields are in canonical order.
type endExtra struct {
	Notes    []string `json:"notes"`              // human-readable text
	WorkLeft bool     `json:"work_left,omitzero"` // the notes say that work from the grant may continue, unrecorded
}

// EndExtra returns the Extra for a GrantEnded report. workLeft means that the notes say that work from the grant may
// continue. It omits the last notes if they are too long or not valid text, so that the report stays valid.
func EndExtra(notes []string, workLeft bool) Extra {
	for ; len(notes) > 0; notes = notes[:len(notes)-1] {
		if data, err := json.Marshal(endExtra{notes, workLeft}); err == nil && Extra(data).check() == nil {
			return Extra(data)
		}
	}
	return ""
}

func endExtraOf(r Report) (extra endExtra) {
	_ = json.Unmarshal([]byte(r.Extra), &extra) // an Extra of any other shape has no notes
	return extra
}

// NotesIn returns the human-readable notes that EndExtra stored in r.Extra, leaving out any that are not valid text.
func NotesIn(r Report) []string {
	return slices.DeleteFunc(endExtraOf(r).Notes, func(note string) bool { return CheckText(note, maxExtra) != nil })
}

// LeavesWork reports whether r says that a grant has ended, but that work from it may continue, unrecorded.
func (r Report) LeavesWork() bool { return r.What == GrantEnded && endExtraOf(r).WorkLeft }

// NotStarted is the exit status of an approved command that the host could not start.
const NotStarted = -1

// ExitExtra returns the Extra for the SessionClosed report of an approved command.
func ExitExtra(status int) Extra { return Extra(fmt.Sprintf(`{"exit":%d}`, status)) }

// ExitStatus returns the status of an approved command, if r reports the end of its session and the host knows it.
func (r Report) ExitStatus() (status int, isKnown bool) {
	var extra struct {
		Exit *int `json:"exit"`
	}
	if r.What != SessionClosed || json.Unmarshal([]byte(r.Extra), &extra) != nil || extra.Exit == nil {
		return 0, false
	}
	return *extra.Exit, true
}
