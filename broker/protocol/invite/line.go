// Package invite defines join codes (type Line), which one command prints and another accepts to add a broker, a host
// or a user.
//
// A join code has an address, a hash and a secret. Its receiver fetches the rest from that address. The hash
// authenticates the policy history or, in a broker's code, that broker's name and keys. The secret encrypts and
// authenticates the messages that a broker relays between the code's creator and its receiver, so that broker cannot
// read or forge them without the code. The package is trusted code. It never reads the clock, and opens no file or
// network connection. Read line.go first.
package invite

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"net"
	"net/url"
	"strings"

	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
)

// Kind says what a join code adds to a deployment.
type Kind string

// The kinds of join codes.
const (
	Broker Kind = "broker" // adds a new broker, which is waiting to receive its first policy
	Host   Kind = "host"   // enrols a single host
	Pool   Kind = "pool"   // enrols any number of hosts in a pool
	User   Kind = "user"
)

// commands maps each kind of join code to two CLI commands: the command that prints such a code, and the command that
// accepts it.
var commands = map[Kind]struct{ prints, takes string }{
	Broker: {"pim-brokerd setup", "pim-ssh init"},
	Host:   {"pim-ssh host add", "pim-hostd join"},
	Pool:   {"pim-ssh host add", "pim-hostd join"},
	User:   {"pim-ssh user add", "pim-ssh login"},
}

// Line is a join code. Its text is pim1.KIND.ADDRESS.DATA, which needs no quotes in a shell.
type Line struct {
	Kind    Kind
	Address string         // host:port of the broker to ask
	Pin     statement.Hash // the hash of a policy revision or, in a broker's code, the result of BrokerPin
	Secret  [16]byte       // use the secret only through Derive
	// Expires lets the holder of an expired code get a clear error. It is not a security check: the party that accepts
	// the secret enforces the expiry itself.
	Expires statement.Time
}

const (
	prefix = "pim1."
	// MaxLength is the maximum length of a join code. It allows for a code of kind Broker, with the longest possible
	// DNS name and port.
	MaxLength    = 362
	checksumSize = 4
	dataSize     = sha256.Size + 16 + 4 + checksumSize
)

var (
	encoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)
	brackets = strings.NewReplacer("[", "%5b", "]", "%5d", "%", "%25") // shells would expand IPv6 brackets
)

// New returns a join code with a new random secret.
func New(kind Kind, address string, pin statement.Hash, expires statement.Time) (Line, error) {
	l := Line{Kind: kind, Address: address, Pin: pin, Expires: expires}
	rand.Read(l.Secret[:])
	if _, err := Parse(l.Text()); err != nil {
		return Line{}, refusal.Refusef(refusal.Invalid, "use a shorter name for the broker, or its IP address, with the port",
			"the address %q does not fit into a join code", address)
	}
	return l, nil
}

// Text returns the join code as text, including its secret.
func (l Line) Text() string {
	head := prefix + string(l.Kind) + "." + brackets.Replace(l.Address) + "."
	data := binary.BigEndian.AppendUint32(append(l.Pin[:], l.Secret[:]...), uint32(l.Expires))
	sum := sha256.Sum256(append([]byte(head), data...))
	return head + encoding.EncodeToString(append(data, sum[:checksumSize]...))
}

// String describes the join code without its secret, so that the secret cannot appear in logs or errors.
func (l Line) String() string { return "the " + string(l.Kind) + " join code for " + l.Address }

// IsJoinCode reports whether an argument looks like a join code rather than a file or host name.
func IsJoinCode(argument string) bool { return strings.HasPrefix(strings.TrimSpace(argument), prefix) }

// Parse reads a join code. It ignores white space, which mail programs and terminals add when they wrap text.
func Parse(text string) (Line, error) {
	const hint = "copy the whole join code again; it starts with " + prefix
	if len(text) > 4*MaxLength || !IsJoinCode(text) {
		return Line{}, refusal.Refusef(refusal.Invalid, hint, "this is not a join code that pim-ssh has printed")
	}

	text = strings.Join(strings.Fields(text), "")
	kind, rest, _ := strings.Cut(text[len(prefix):], ".")
	dot := strings.LastIndex(rest, ".")
	data, err := encoding.DecodeString(rest[dot+1:])
	damaged := refusal.Refusef(refusal.Invalid, hint, "the join code is cut short or mistyped")
	if dot < 0 || err != nil || len(data) != dataSize || len(text) > MaxLength {
		return Line{}, damaged
	}

	l := Line{Kind: Kind(kind)}
	fields := bytes.NewBuffer(data)
	copy(l.Pin[:], fields.Next(len(l.Pin)))
	copy(l.Secret[:], fields.Next(len(l.Secret)))
	l.Expires = statement.Time(binary.BigEndian.Uint32(fields.Next(4)))
	l.Address, _ = url.PathUnescape(rest[:dot]) // on error Address is empty, which is refused below
	if _, isKnown := commands[l.Kind]; !isKnown || !isAddress(l.Address) || l.Text() != text {
		return Line{}, damaged
	}
	return l, nil
}

func isAddress(address string) bool {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:[]"
	host, port, err := net.SplitHostPort(address)
	return err == nil && host != "" && port != "" && strings.Trim(address, allowed) == ""
}

// Check returns an error if the join code has expired or is not of the expected kind. Host and pool codes are
// interchangeable here, because the same command accepts both.
func (l Line) Check(kind Kind, now statement.Time) error {
	switch own := commands[l.Kind]; {
	case own.takes != commands[kind].takes:
		return refusal.Refusef(refusal.Invalid, own.takes+" CODE", "this join code adds a %s, not a %s", l.Kind, kind)
	case now >= l.Expires:
		return refusal.Refusef(refusal.Denied, "if both clocks are right, get a new join code from "+own.prints,
			"the join code expired at %s by the clock of the machine that printed it, and this machine's clock shows %s", l.Expires, now)
	}
	return nil
}

// Derive returns a key for one purpose. It depends on the whole join code, and reveals nothing about the keys for other
// purposes.
func (l Line) Derive(purpose string) [32]byte {
	key, err := hkdf.Key(sha256.New, []byte(l.Text()), nil, "pim-ssh-invite: "+purpose, sha256.Size)
	if err != nil {
		panic(err) // only for a length that SHA-256 cannot produce
	}
	return [32]byte(key)
}
