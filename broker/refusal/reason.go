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

// Reason is why something was refused or ended, as the record has it: a code with its arguments, or a text. Only people
// and rules 4 write texts.
type Reason struct {
	Text  string
	Code  Code
	Args  []string // in the order of codes
	Cause *Reason  // its text follows that of the code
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

// MarshalJSONTo writes the one valid encoding.
func (r Reason) MarshalJSONTo(to *jsontext.Encoder) error {
	if r.Code == "" {
		return to.WriteToken(jsontext.String(r.Text))
	}
	return json.MarshalEncode(to, codedReason{r.Code, r.Args, r.Cause})
}

// UnmarshalJSONFrom reads either form.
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

// Wording is what people read of a reason.
type Wording struct {
	Text string
	Hint string // the next command to type
}

func (r Reason) wording() Wording { return r.WordedBy(math.MaxInt, nil) }

// WordedBy returns the reason as a version of the rules words it; frozen has its texts and hints that are not today's.
// A code that these rules do not have, such as one of a later release, is shown with its arguments.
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

// fill puts the arguments in their places, {name} or {name:quoted}. The record has them unquoted: which characters Go
// escapes changes with its version, and two brokers may be built with two versions.
func (r Reason) fill(text string) string {
	var places []string
	for i, name := range strings.Fields(codes[r.Code].args) {
		if i < len(r.Args) {
			places = append(places, "{"+name+"}", r.Args[i], "{"+name+":quoted}", strconv.Quote(r.Args[i]))
		}
	}
	return strings.NewReplacer(places...).Replace(text)
}

// Refusal returns the refusal that a recorded reason stands for. Rules 4 recorded the hint too.
func (r Reason) Refusal(kind Kind, hint *string) *Error {
	w := r.wording()
	e := &Error{Kind: kind, Msg: w.Text, Hint: w.Hint, Reason: r}
	if hint != nil {
		e.Hint = *hint
	}
	return e
}
