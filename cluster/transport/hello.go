package transport

import (
	"encoding/binary"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/statement"
)

// handshakeTimeout is how long two brokers may take to exchange their Hello messages on a new connection.
const handshakeTimeout = 5 * time.Second

// diskIDLength is how many hex digits a disk's id has.
const diskIDLength = 32

var errNoHello = errors.New("it did not send a valid hello message")

// Hello is the handshake message that each side of a raft connection sends first. It holds the sender's cluster ID,
// disk ID and raft ID. The broker name in the raft ID must be the one that TLS authenticated.
//
// The accepting side answers with its own Hello, or with a refusal. A refusal has the same format, but the Origin field
// is zero and the ID field holds an error message.
type Hello struct {
	Origin statement.Hash // the cluster's ID (see storage.Founding), or the deployment ID if the sender joined later
	Disk   statement.Disk
	ID     raft.ServerID // NAME, or NAME/DISK for a broker that joined later; see Seat

	// Restore is the operator's restore message, if the sender was restored from a backup. The Origin field is then the
	// hash of this message.
	Restore *statement.Proof
	Added   *statement.Proof // the operator's signed message that added the sender, if known
}

// If a Hello includes a signed message, one of these words is appended to the raft ID, as in "b1 restored". The
// message's length and the message itself follow.
const (
	withRestore  = "restored"
	withAddition = "added"
)

// Write sends a hello as the origin, the disk ID, a length byte and the raft ID, followed by its signed message, if
// any.
func (g Hello) Write(w io.Writer) error {
	switch {
	case g.Restore != nil:
		return g.writeWith(w, withRestore, g.Restore)
	case g.Added != nil:
		return g.writeWith(w, withAddition, g.Added)
	default:
		return writeFields(w, g.Origin, string(g.Disk), string(g.ID))
	}
}

// writeWith sends a Hello followed by a signed message. The argument "what" is withRestore or withAddition.
func (g Hello) writeWith(w io.Writer, what string, proof *statement.Proof) error {
	data, err := json.Marshal(proof, json.Deterministic(true))
	if err == nil {
		err = writeFields(w, g.Origin, string(g.Disk), string(g.ID)+" "+what)
	}
	if err == nil {
		_, err = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...))
	}
	return err
}

// readStatement reads the signed message that follows a Hello, and stores it in g.Added or g.Restore.
func (g *Hello) readStatement(r io.Reader, what string) error {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return err
	}
	if binary.BigEndian.Uint32(length[:]) > 2*statement.MaxPayload {
		return errors.New("the signed message after its hello is too long")
	}

	data := make([]byte, binary.BigEndian.Uint32(length[:]))
	if _, err := io.ReadFull(r, data); err != nil {
		return err
	}

	proof, err := statement.ParseProof(data)
	switch {
	case err != nil:
		return err
	case what == withAddition:
		g.Added = &proof
		return nil
	case what == withRestore && proof.Hash() == g.Origin:
		g.Restore = &proof
		return nil
	default:
		return errors.New("the signed message after its hello does not match the hello")
	}
}

// writeRefusal sends a refusal in place of a hello.
func writeRefusal(w io.Writer, why error) error {
	sentence := why.Error()
	return writeFields(w, statement.Hash{}, strings.Repeat("0", diskIDLength), sentence[:min(len(sentence), 255)])
}

func writeFields(w io.Writer, origin statement.Hash, mark, rest string) error {
	said := append(origin[:], mark...)
	said = append(said, byte(len(rest)))
	_, err := w.Write(append(said, rest...))
	return err
}

// refusedError is another broker's refusal.
type refusedError struct{ sentence string }

// Error returns the refusal with unprintable characters replaced, because a compromised broker may have written it.
func (e refusedError) Error() string {
	return "refused: " + strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) || r == unicode.ReplacementChar {
			return '?'
		}
		return r
	}, e.sentence)
}

// ReadHello reads the other side's hello. A refusal is a refusedError.
func ReadHello(r io.Reader) (Hello, error) {
	var fixed [len(statement.Hash{}) + diskIDLength + 1]byte
	if _, err := io.ReadFull(r, fixed[:]); err != nil {
		return Hello{}, err
	}
	rest := make([]byte, fixed[len(fixed)-1])
	if _, err := io.ReadFull(r, rest); err != nil {
		return Hello{}, err
	}

	origin := statement.Hash(fixed[:len(statement.Hash{})])
	if origin.IsZero() {
		return Hello{}, refusedError{string(rest)}
	}

	mark, err := statement.ParseDisk(string(fixed[len(origin) : len(fixed)-1]))
	id, what, more := strings.Cut(string(rest), " ")
	g := Hello{Origin: origin, Disk: mark, ID: raft.ServerID(id)}
	if more && err == nil {
		err = g.readStatement(r, what)
	}
	if err != nil {
		return Hello{}, fmt.Errorf("%w: %w", errNoHello, err)
	}
	return g, nil
}
