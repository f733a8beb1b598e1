package refusal

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"math"
	"strconv"
	"strings"
)

// Reason says why something was refused or ended, in the form that the audit log stores. It is normally a code with
// arguments. It is free text only if a user wrote it, or if it was logged under the old rules version 4.
type Reason struct {
	Text  string
	Code  Code
	Args  []string // in the order that the codes table defines
	Cause *Reason  // the underlying reason, whose text is appended
}

// codedReason is the JSON form of a Reason that has a code. A free-text Reason is encoded as a plain JSON string
// instead.
type codedReason struct {
	Code  Code     `json:"code"`
	Args  []string `json:"args,omitempty"`
	Cause *Reason  `json:"cause,omitzero"`
}

// String returns the text of the reason in this release.
func (r Reason) String() string { return r.wording().Text }

// IsZero reports whether there is no reason.
func (r Reason) IsZero() bool { return r.Code == "" && r.Text == "" }

// MarshalJSONTo writes the canonical encoding: a string for free text, or an object for a code.
func (r Reason) MarshalJSONTo(to *jsontext.Encoder) error {
	if r.Code == "" {
		return to.WriteToken(jsontext.String(r.Text))
	}
	return json.MarshalEncode(to, codedReason{r.Code, r.Args, r.Cause})
}

// UnmarshalJSONFrom reads a string as free text, or an object as a code with arguments.
func (r *Reason) UnmarshalJSONFrom(from *jsontext.Decoder) error {
	if from.PeekKind() == '"' {
		return json.UnmarshalDecode(from, &r.Text)
	}
	var c codedReason
	if err := json.UnmarshalDecode(from, &c); err != nil {
		return err
	}
	if c.Code == "" {
		return errors.New("a reason without a code")
	}
	r.Code = c.Code
	r.Args = c.Args
	r.Cause = c.Cause
	return nil
}

// Wording is a reason as it is shown to users.
type Wording struct {
	Text string
	Hint string // the next command to type
}

func (r Reason) wording() Wording { return r.WordedBy(math.MaxInt, nil) }

// WordedBy returns the reason's text and hint as they were worded under the given rules version. The caller passes the
// old wordings in the "frozen" map, and codes that are not in the map get today's wording. If the code did not exist
// yet in that version, the text is just the code followed by its arguments.
func (r Reason) WordedBy(rules int, frozen map[Code]Wording) Wording {
	w := Wording{Text: r.Text}
	if today, known := codes[r.Code]; known && today.since <= rules {
		then := frozen[r.Code]
		w = Wording{r.fill(cmp.Or(then.Text, today.text)), r.fill(cmp.Or(then.Hint, today.hint))}
	} else if r.Code != "" {
		w.Text = strings.Join(append([]string{string(r.Code)}, r.Args...), " ")
	}
	if r.Cause != nil {
		w.Text = strings.TrimPrefix(w.Text+": "+r.Cause.WordedBy(rules, frozen).Text, ": ")
	}
	return w
}

// fill replaces the placeholders {name} and {name:quoted} in a text with the reason's arguments.
//
// Arguments are quoted here, and not before they are stored in the audit log. Go versions differ in which characters
// they escape, so brokers built with different versions would otherwise log different bytes.
func (r Reason) fill(text string) string {
	var places []string
	for i, name := range strings.Fields(codes[r.Code].args) {
		if i < len(r.Args) {
			places = append(places, "{"+name+"}", r.Args[i], "{"+name+":quoted}", strconv.Quote(r.Args[i]))
		}
	}
	return strings.NewReplacer(places...).Replace(text)
}

// Refusal turns a reason from the audit log back into an error. If hint is nil, the error gets the usual hint for the
// reason's code. A non-nil hint is for old events from rules version 4, which stored their own hint.
func (r Reason) Refusal(kind Kind, hint *string) *Error {
	w := r.wording()
	e := &Error{Kind: kind, Msg: w.Text, Hint: w.Hint, Reason: r}
	if hint != nil {
		e.Hint = *hint
	}
	return e
}
