package refusal

import (
	"cmp"
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// Reason says why something was refused or ended, in the form that the audit log stores: a code with its arguments, or
// free text. Free text comes only from users and from rules version 4.
type Reason struct {
	Text  string
	Code  Code
	Args  []string // in the order that the codes table defines
	Cause *Reason  // the underlying reason, whose text is appended
}

// codedReason is the encoding of a reason that has a code. A text is encoded as a JSON string.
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

// WordedBy returns the reason in the wording of a given rules version. The frozen map holds that version's texts and
// hints where they differ from today's. A code unknown to that version is shown raw, with its arguments.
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

// fill substitutes the arguments for {name} and {name:quoted}. The audit log stores them unquoted, because Go versions
// differ in which characters they escape, and brokers may be built with different versions.
func (r Reason) fill(text string) string {
	var places []string
	for i, name := range strings.Fields(codes[r.Code].args) {
		if i < len(r.Args) {
			places = append(places, "{"+name+"}", r.Args[i], "{"+name+":quoted}", strconv.Quote(r.Args[i]))
		}
	}
	return strings.NewReplacer(places...).Replace(text)
}

// Refusal turns a reason from the audit log back into an error. The error's hint normally comes from the reason's code.
// Events written under rules version 4 stored a hint of their own, which the caller can pass in to be used instead.
func (r Reason) Refusal(kind Kind, hint *string) *Error {
	w := r.wording()
	e := &Error{Kind: kind, Msg: w.Text, Hint: w.Hint, Reason: r}
	if hint != nil {
		e.Hint = *hint
	}
	return e
}
