package broker

import (
	"errors"
	"fmt"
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
func (r Reason) String() string { return refusalTexts.text(r) }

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
	r.Code, r.Args, r.Cause = c.Code, c.Args, c.Cause
	return nil
}

// texts maps each code to its text and to the next command to type.
type texts map[Code]struct{ text, hint string }

// text returns the text of a reason. A code of a later build is unknown here: it is shown with its arguments.
func (t texts) text(r Reason) string {
	known, is := t[r.Code]
	text := r.Text
	switch {
	case is:
		text = r.fill(known.text)
	case r.Code != "":
		text = strings.Join(append([]string{string(r.Code)}, r.Args...), " ")
	}
	if r.Cause == nil {
		return text
	}
	return strings.TrimPrefix(text+": "+t.text(*r.Cause), ": ")
}

// hint returns the next command to type.
func (t texts) hint(r Reason) string { return r.fill(t[r.Code].hint) }

// fill puts the arguments in their places, {name} or {name:quoted}. The record has them unquoted: which characters Go
// escapes changes with its version, and two brokers may be built with two versions.
func (r Reason) fill(text string) string {
	var places []string
	for i, name := range strings.Fields(codes[r.Code]) {
		if i < len(r.Args) {
			places = append(places, "{"+name+"}", r.Args[i], "{"+name+":quoted}", strconv.Quote(r.Args[i]))
		}
	}
	return strings.NewReplacer(places...).Replace(text)
}

// Refuse makes a refusal that may be recorded. The arguments are those of the code, in order; an error after them is
// the cause.
func Refuse(kind Kind, code Code, args ...any) *Error {
	e := &Error{Kind: kind, Reason: Reason{Code: code}}
	for _, arg := range args {
		if cause, is := arg.(error); is {
			why := ReasonOf(cause)
			e.Err, e.Reason.Cause = cause, &why
			continue
		}
		e.Reason.Args = append(e.Reason.Args, fmt.Sprint(arg))
	}
	e.Msg, e.Hint = e.Reason.String(), refusalTexts.hint(e.Reason)
	return e
}

// ReasonOf returns the reason of a refusal, and of any other error its text.
func ReasonOf(err error) Reason {
	var e *Error
	if errors.As(err, &e) && e.Reason.Code != "" {
		return e.Reason
	}
	return Reason{Text: err.Error()}
}

// RecordedReason returns an error's reason as the record has it under a version of the rules: rules 4 write texts,
// later ones only codes.
func RecordedReason(err error, rules int) Reason {
	why := ReasonOf(err)
	if rules > 4 {
		return why.codeOnly()
	}
	return Reason{Text: refusalTexts4.text(why)}
}

// RecordedHint returns the hint that stands in the record beside an error's reason. Only rules 4 write one.
func RecordedHint(err error, rules int) *string {
	if rules > 4 {
		return nil
	}
	hint := refusalTexts4.hint(ReasonOf(err))
	return &hint
}

// codeOnly drops texts that have no code.
func (r Reason) codeOnly() Reason {
	if r.Code == "" {
		return Reason{Code: "other"}
	}
	if r.Cause != nil && r.Cause.Code == "" {
		r.Cause = nil
	} else if r.Cause != nil {
		cause := r.Cause.codeOnly()
		r.Cause = &cause
	}
	return r
}

// Refusal returns the refusal that a recorded reason stands for. Rules 4 recorded the hint too.
func (r Reason) Refusal(kind Kind, hint *string) *Error {
	e := &Error{Kind: kind, Msg: r.String(), Hint: refusalTexts.hint(r), Reason: r}
	if hint != nil {
		e.Hint = *hint
	}
	return e
}
