package cli

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"os"

	"pim-ssh/broker"
)

// errorJSON is the content of $PIM_SSH_ERROR_FILE. Scripts depend on Kind and Code.
type errorJSON struct {
	Kind    broker.Kind      `json:"kind"`
	Code    broker.Code      `json:"code,omitzero"`
	Message string           `json:"message"`
	Hint    string           `json:"hint,omitzero"`
	Request broker.RequestID `json:"request,omitzero"`
}

// WithCode gives a refusal a code, so that scripts can tell it from others of its kind.
func WithCode(code broker.Code, err error) error {
	if refused, is := errors.AsType[*broker.Error](err); is {
		refused.Reason.Code = code
	}
	return err
}

// WriteErrorFile describes err in the file that $PIM_SSH_ERROR_FILE names, and empties the file if err is nil. Neither
// output stream would do, because a command that pim-ssh runs can write anything to both.
func (e *Env) WriteErrorFile(err error) {
	path := e.Getenv("PIM_SSH_ERROR_FILE")
	if path == "" || e.Command == "match" || e.Command == "known-hosts" { // ssh runs these for somebody else
		return
	}
	var line []byte
	if err != nil {
		line, _ = json.Marshal(newErrorJSON(err), jsontext.AllowInvalidUTF8(true)) // strings cannot fail to encode
		line = append(line, '\n')
	}
	if err := os.WriteFile(path, line, 0o600); err != nil {
		e.Term.Warn("cannot write PIM_SSH_ERROR_FILE: %s", err)
	}
}

func newErrorJSON(err error) errorJSON {
	out := errorJSON{Message: err.Error(), Hint: hintOf(err)}
	var late *TimedOut
	var failed *CommandFailed
	switch code := ExitCode(err); {
	case errors.As(err, new(*Interrupted)):
		out.Kind = "interrupted"
	case errors.As(err, &failed):
		out.Request = failed.Request
		out.Kind = "command"
		out.Code = broker.ReasonOf(err).Code
	case code == exitUsage:
		out.Kind = "usage"
	case code == exitIncomplete:
		out.Kind = "incomplete"
	case errors.As(err, &late):
		out.Kind = "waiting"
		out.Request = late.Request
	default:
		out.Kind = cmp.Or(broker.KindOf(err), "error")
		out.Code = broker.ReasonOf(err).Code
	}
	return out
}
