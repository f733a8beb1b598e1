package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode"

	"github.com/go-json-experiment/json"
	"github.com/hashicorp/raft"

	"pim-ssh/broker/statement"
)

// handshakeTimeout bounds the exchange of hellos.
const handshakeTimeout = 5 * time.Second

// diskIDLength is how many hex digits a disk's id has.
const diskIDLength = 32

var errNoHello = errors.New("it did not send a valid hello message")

// Hello is the first message from each side of a raft connection. It identifies the sender's cluster, disk and raft ID.
// The sender's name comes from TLS, and the ID must match it.
//
// The accepting side answers with its own hello or with a refusal. A refusal has a zero origin, and an error message
// instead of the ID.
type Hello struct {
	Origin statement.Hash // see storage.Founding; a broker that joined sends the deployment ID
	Disk   statement.Disk
	ID     raft.ServerID // see Seat

	Restore *statement.Proof // the signed restore, if the sender was restored; Origin is then its hash
	Added   *statement.Proof // the operator's signed message that added the sender, if known
}

// Markers that follow the raft ID in a hello, to announce that a length-prefixed signed message comes next.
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

// writeWith sends a hello and a statement after it.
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

// readStatement reads the statement that follows a hello.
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
