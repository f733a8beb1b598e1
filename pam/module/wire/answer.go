package wire

import (
	"fmt"
	"io"
)

// MaxAnswer is the largest value of an answer's length prefix, in bytes.
const MaxAnswer = 1024

// Answer is the agent's verdict. The zero value denies.
type Answer struct {
	Allow bool
	// Seconds is the time left until the grant expires. In a denial it is normally 0, but the value 1 makes
	// pim-principals repeat its question. See Ask for its meaning in an answer to that question.
	Seconds   uint32
	Principal string // "pim-g-<stem>" in an answer to Principals, otherwise ""
	// Session is set in an answer to Account if the agent moved the calling process. It names the new cgroup,
	// "pim-g-<stem>.service/s-<N>".
	Session string
	RunAs   string // the space-separated accounts that commands may run as; set only if Session is set
	Text    string // one line for the user, "" for none; the module does not print control characters
	// Record is "true" or "required" if an allowed session is to be recorded, and RecordCommand if it may run only one
	// command. The field is encoded last, and omitted when empty.
	//
	// A PAM module that does not support recording rejects an answer with this extra field, but still
	// understands all other answers.
	Record string
}

// RecordCommand is the value of Answer.Record for a login under a command's grant.
const RecordCommand = "command"

const allowed = 1 // every other verdict byte denies

// encodeAnswer returns the bytes of an answer with the length prefix. It refuses a NUL in a string and an answer over
// MaxAnswer.
func encodeAnswer(a Answer) ([]byte, error) {
	verdict := byte(0)
	if a.Allow {
		verdict = allowed
	}
	b := append([]byte(magic), verdict)
	b = order.AppendUint32(b, a.Seconds)

	fields := []string{a.Principal, a.Session, a.RunAs, a.Text}
	if a.Record != "" {
		fields = append(fields, a.Record)
	}
	for _, s := range fields {
		var err error
		if b, err = appendField(b, s); err != nil {
			return nil, fmt.Errorf("answer: %w", err)
		}
	}
	return seal(b, MaxAnswer)
}

// DecodeAnswer reads one whole answer with the length prefix. A missing or extra byte is an error, and the Answer
// returned with an error denies.
func DecodeAnswer(b []byte) (Answer, error) {
	r, err := unseal(b, MaxAnswer)
	if err != nil {
		return Answer{}, fmt.Errorf("answer: %w", err)
	}

	a := Answer{
		Allow:     r.byte() == allowed,
		Seconds:   r.uint32(),
		Principal: r.field(),
		Session:   r.field(),
		RunAs:     r.field(),
		Text:      r.field(),
	}
	if len(r.b) > 0 {
		a.Record = r.field()
		if a.Record != "true" && a.Record != "required" && a.Record != RecordCommand {
			return Answer{}, fmt.Errorf("answer: %w", errLong)
		}
	}

	if err := r.done(); err != nil {
		return Answer{}, fmt.Errorf("answer: %w", err)
	}
	return a, nil
}

// ReadAnswer reads the one answer of a connection up to the end of the stream. Like the C module, it refuses an answer
// with more data after it.
func ReadAnswer(r io.Reader) (Answer, error) {
	b, err := io.ReadAll(io.LimitReader(r, prefix+MaxAnswer+1))
	if err != nil {
		return Answer{}, fmt.Errorf("answer: %w", err)
	}
	return DecodeAnswer(b)
}

// WriteAnswer writes an answer in one Write. If the answer is too long, it writes a denial and returns an error. The
// caller must close the connection for writing at once, because the C module waits for the end of the stream.
func WriteAnswer(w io.Writer, a Answer) error {
	b, encodeErr := encodeAnswer(a)
	if encodeErr != nil {
		b, _ = encodeAnswer(Answer{})
	}
	if _, err := w.Write(b); err != nil {
		return fmt.Errorf("answer: %w", err)
	}
	return encodeErr
}
