package link

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"syscall"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
)

// ErrDown is wrapped by each error whose cause is the uplink itself: it is not there, hangs, or breaks the protocol.
var ErrDown = errors.New("pim-uplink is not working")

// DownHint tells the user what to try after an ErrDown error.
const DownHint = "systemctl restart pim-uplink.socket pim-hostd; for the cause: journalctl -u pim-uplink"

// Failure is the uplink's description of a failed call to the brokers.
type Failure struct {
	Kind    broker.Kind `json:"kind"`
	Message string      `json:"message"`
	Hint    string      `json:"hint,omitzero"`
	Cause   string      `json:"cause,omitzero"`

	WrongBroker bool `json:"wrong_broker,omitzero"` // the server's TLS key is not that of a broker in Route.Brokers
	UnknownHost bool `json:"unknown_host,omitzero"` // a broker refused a stream because no host has this identity
	OnRoute     bool `json:"balancer,omitzero"`     // a proxy or a load balancer may be the cause
}

// MaxText is the length in bytes to which each string of a Failure is shortened.
const MaxText = 2048

// cause turns a Failure into an error. It is wrapped in the *broker.Error that a failed call returns, so that functions
// such as IsWrongBroker can read the details.
type cause Failure

func (c cause) Error() string { return c.Cause }

// Is makes a missing audit log file match fs.ErrNotExist, as audit.Source requires.
func (c cause) Is(target error) bool { return target == fs.ErrNotExist && c.Kind == broker.Missing }

// IsWrongBroker reports whether a call failed because the server's TLS key does not belong to any broker that this host
// knows (Route.Brokers).
func IsWrongBroker(err error) bool {
	c, _ := errors.AsType[cause](err)
	return c.WrongBroker
}

// IsUnknownHost reports whether a broker refused a stream because no host has this identity.
func IsUnknownHost(err error) bool {
	c, _ := errors.AsType[cause](err)
	return c.UnknownHost
}

// RouteHint returns the next step for an error that a proxy, a load balancer or another server at a broker's address
// may have caused, and "" for any other.
func RouteHint(err error) string {
	switch c, _ := errors.AsType[cause](err); {
	case c.OnRoute:
		return printable(c.Hint)
	case c.WrongBroker:
		return "check the broker's address; if an operator has set up a new deployment there, get a join code from " +
			"pim-ssh host add NAME, then run here: pim-hostd join CODE --replace"
	}
	return ""
}

// parseFailure returns the error in the body of KindFailed.
func parseFailure(body []byte) error {
	var f Failure
	if err := statement.DecodeStrict(body, &f); err != nil {
		return down(err)
	}
	if f.Kind.HTTPStatus() == broker.Kind("").HTTPStatus() {
		return down(fmt.Errorf("it sent an error of the unknown kind %.40q", f.Kind))
	}
	f.Cause = printable(f.Cause)
	return &broker.Error{Kind: f.Kind, Msg: printable(f.Message), Hint: printable(f.Hint), Err: cause(f)}
}

// down is the error for a connection to the uplink that failed.
func down(err error) error {
	why := printable(err.Error()) // a decoder's error quotes its input
	dialling, _ := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		why = "it is not responding"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		why = "it closed the connection"
	case dialling != nil && dialling.Op == "dial":
		why = fmt.Sprintf("cannot connect to %s: %v", dialling.Addr, dialling.Err)
	}
	return &broker.Error{Kind: broker.Unavailable, Msg: ErrDown.Error() + ": " + why, Hint: DownHint, Err: ErrDown}
}

func printable(s string) string { return text.Shorten(text.Printable(s), MaxText) }
