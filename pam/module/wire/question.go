package wire

import (
	"fmt"
	"io"
)

// maxQuestion is the largest value of a question's length prefix, in bytes.
const maxQuestion = 16384

// Question is one of Account, Open, Begun, Close, Principals, Status, Ask, Take or Exited.
type Question interface {
	kind() byte
	fields() []*string
}

// Account asks in PAM's account phase whether a login or a sudo run may continue. For sudo, User and RUser are both the
// caller. For sshd, User is the account to log in to, and RUser is empty.
type Account struct {
	Service string // PAM service: "sshd", "sudo", "sudo-i", "su" …
	User    string // PAM_USER
	RUser   string // PAM_RUSER, "" when unset
	RHost   string // PAM_RHOST, "" when unset
}

// Open asks in open_session to start a session and to move the calling process into the grant's unit. For sudo, User is
// the target account and RUser the caller.
type Open struct {
	Service  string
	User     string
	RUser    string
	RHost    string
	TTY      string // PAM_TTY, "" when unset
	AuthInfo string // sshd's SSH_AUTH_INFO_0: "publickey TYPE BASE64", one line per method
}

// Begun tells the agent that a session has begun. The PAM module sends it in open_session instead of an Open question,
// if the agent already created the session when it answered the Account question.
//
// The message goes over the same connection as that Account question, and gets no answer. The session lasts until the
// connection closes.
type Begun struct {
	User string // PAM_USER: the account that commands run as
}

// Close tells the agent that a session has ended. If the command left daemons running, the answer's text has a warning
// for the user. The PAM module may wait for that answer under sudo, but never under other services.
type Close struct {
	Service  string
	User     string
	RUser    string
	RHost    string
	TTY      string
	AuthInfo string
}

// Principals is the question that pim-principals sends when sshd runs it as its AuthorizedPrincipalsCommand. It asks
// which principal the certificate must have to log in to the account. The fields are the unchanged values of sshd's
// tokens %u, %t, %k and %K.
type Principals struct {
	Account     string // login name
	KeyType     string // "ssh-ed25519-cert-v01@openssh.com"
	Certificate string // base64 of the whole certificate
	CA          string // base64 of the CA key that signed the certificate
}

// Status asks for the agent's state, which is returned in Answer.Text. Answer.Allow is always false, because the
// question is not about access. Only pim-hostd doctor sends it.
type Status struct{}

// Ask requests the right to run a command with sudo. Only pim-ssh sends it.
//
// If sudo would run the command now, Answer.Allow is true. If the user must first confirm a request, Answer.Text is the
// confirmation code, and Answer.Seconds is how long it is valid. If the request is refused, Answer.Text is the reason
// and Answer.Seconds is 0.
type Ask struct {
	User    string // the caller's account; the agent compares it with the kernel's credentials
	As      string // the account that the command runs as
	Command string // a path and its arguments, in one line: see CommandLine
	Role    string // the role to request; empty means any role that fits
	For     string // the duration in decimal seconds; empty means the role's default
	Why     string // the reason, "" for none
	Code    string // the confirmation code from the previous answer, so that polling does not create a new code
}

// Take asks for the approved command of the caller's session. Only pim-record sends it.
//
// If the command may run, Answer.Text is the command. Answer.Record is then "true" if it is to be recorded, and
// Answer.Seconds is 1 if that is required. In a refusal, Answer.Seconds is 1 if the command was started before.
// The command's input follows the answer; see WriteTaken.
type Take struct{}

// Exited gives the exit status of the command that the caller took, in decimal. Answer.Text is a notice for the user.
type Exited struct{ Status string }

func (*Account) kind() byte    { return 'A' }
func (*Open) kind() byte       { return 'O' }
func (*Begun) kind() byte      { return 'B' }
func (*Close) kind() byte      { return 'C' }
func (*Principals) kind() byte { return 'P' }
func (*Status) kind() byte     { return 'S' }
func (*Ask) kind() byte        { return 'R' }
func (*Take) kind() byte       { return 'T' }
func (*Exited) kind() byte     { return 'X' }

func (q *Account) fields() []*string {
	return []*string{&q.Service, &q.User, &q.RUser, &q.RHost}
}

func (q *Open) fields() []*string {
	return []*string{&q.Service, &q.User, &q.RUser, &q.RHost, &q.TTY, &q.AuthInfo}
}

func (q *Begun) fields() []*string { return []*string{&q.User} }

func (q *Close) fields() []*string {
	return []*string{&q.Service, &q.User, &q.RUser, &q.RHost, &q.TTY, &q.AuthInfo}
}

func (q *Principals) fields() []*string {
	return []*string{&q.Account, &q.KeyType, &q.Certificate, &q.CA}
}

func (*Status) fields() []*string { return nil }

func (q *Ask) fields() []*string {
	return []*string{&q.User, &q.As, &q.Command, &q.Role, &q.For, &q.Why, &q.Code}
}

func (*Take) fields() []*string { return nil }

func (q *Exited) fields() []*string { return []*string{&q.Status} }

// blank returns an empty question of a kind, or nil for an unknown kind.
func blank(kind byte) Question {
	switch kind {
	case 'A':
		return &Account{}
	case 'O':
		return &Open{}
	case 'B':
		return &Begun{}
	case 'C':
		return &Close{}
	case 'P':
		return &Principals{}
	case 'S':
		return &Status{}
	case 'R':
		return &Ask{}
	case 'T':
		return &Take{}
	case 'X':
		return &Exited{}
	}
	return nil
}

// EncodeQuestion returns the bytes of a question with the length prefix. It refuses a NUL in a field and a question
// over maxQuestion.
func EncodeQuestion(q Question) ([]byte, error) {
	b := append([]byte(magic), q.kind())
	for _, f := range q.fields() {
		var err error
		if b, err = appendField(b, *f); err != nil {
			return nil, fmt.Errorf("question %c: %w", q.kind(), err)
		}
	}
	return seal(b, maxQuestion)
}

// decodeQuestion reads one whole question with the length prefix. A missing or extra byte is an error.
func decodeQuestion(b []byte) (Question, error) {
	r, err := unseal(b, maxQuestion)
	if err != nil {
		return nil, fmt.Errorf("question: %w", err)
	}

	kind := r.byte()
	q := blank(kind)
	if q == nil {
		return nil, fmt.Errorf("question: unknown kind %q", kind)
	}
	for _, f := range q.fields() {
		*f = r.field()
	}
	if err := r.done(); err != nil {
		return nil, fmt.Errorf("question %c: %w", kind, err)
	}
	return q, nil
}

// ReadQuestion reads exactly one question from a connection, and nothing after it. The caller sets the deadline.
func ReadQuestion(r io.Reader) (Question, error) {
	b, err := readFrame(r, maxQuestion)
	if err != nil {
		return nil, fmt.Errorf("question: %w", err)
	}
	return decodeQuestion(b)
}

// WriteQuestion writes a question in one Write, like the C module.
func WriteQuestion(w io.Writer, q Question) error {
	b, err := EncodeQuestion(q)
	if err != nil {
		return err
	}
	_, err = w.Write(b)
	return err
}
