package logtree

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/mod/sumdb/note"

	"pim-ssh/broker/statement"
)

// MaxCheckpoint is the largest signed checkpoint in bytes that Open reads. An ML-DSA signature takes 3.3 KB.
const MaxCheckpoint = 16 << 10

// MaxSize is the most events that a checkpoint may claim. It is far above any real log, and too low to overflow an
// index.
const MaxSize = 1 << 40

// Checkpoint is what a broker signs: the root of the Merkle tree over the first Size events of a deployment's audit
// log.
type Checkpoint struct {
	Deployment statement.Hash
	statement.LogHead
	State statement.Hash // digest of the state after these events
}

// Signed is a checkpoint that a broker signed.
type Signed struct {
	Checkpoint
	Broker statement.BrokerName
	Text   []byte // the complete signed note
}

// origin returns the name of a deployment's audit log. The name is the first line of each checkpoint, and is also the
// key name in every broker's signature line.
func origin(deployment statement.Hash) string { return "pim-ssh/" + deployment.String() }

const stateLine = "state "

func (c Checkpoint) text(origin string) string {
	return fmt.Sprintf("%s\n%d\n%s\n%s%s\n", origin, c.Size, base64.StdEncoding.EncodeToString(c.Root[:]),
		stateLine, c.State)
}

// Sign returns the checkpoint as a signed note.
func Sign(c Checkpoint, key ssh.Signer) ([]byte, error) { return c.sign(origin(c.Deployment), key) }

// SignForWitnesses signs the checkpoint for C2SP witnesses, which are outside services that check that a log only
// grows. It adds the epoch to the log's name (its origin), so that witnesses see a new log after each restore.
//
// A restore may drop the newest events. Hosts and users accept that because an operator signed the restore, but a
// witness would take it for a fork.
//
// The standard ML-DSA signature cannot cover the state line, so that line is left out for such a key.
func SignForWitnesses(c Checkpoint, epoch uint64, key ssh.Signer) ([]byte, error) {
	name := origin(c.Deployment) + "/" + EpochDir(epoch)
	seeded, isMLDSA := key.(interface{ Seed() []byte })
	if !isMLDSA {
		return c.sign(name, key)
	}
	signer, err := note.NewSigner(fmt.Sprintf("PRIVATE+KEY+%s+%08x+%s", name, keyHash(name, typeMLDSA44, key.PublicKey()),
		base64.StdEncoding.EncodeToString(append([]byte(typeMLDSA44), seeded.Seed()...))))
	if err != nil {
		return nil, err
	}
	text, _, _ := strings.Cut(c.text(name), "\n"+stateLine)
	return note.Sign(&note.Note{Text: text + "\n"}, signer)
}

// EpochDir returns the name of the audit log's subdirectory for an epoch, the time between two restores. It holds the
// checkpoint from SignForWitnesses.
func EpochDir(epoch uint64) string { return fmt.Sprintf("epoch-%d", epoch) }

func (c Checkpoint) sign(origin string, key ssh.Signer) ([]byte, error) {
	public, err := statement.KeyOf(key.PublicKey())
	if err != nil {
		return nil, fmt.Errorf("log key: %w", err)
	}
	known, err := verifier(origin, public)
	if err != nil {
		return nil, err
	}
	text, err := note.Sign(&note.Note{Text: c.text(origin)}, noteSigner{known, key})
	if err != nil {
		return nil, fmt.Errorf("checkpoint of %d events: %w", c.Size, err)
	}
	return text, nil
}

// Open reads a signed checkpoint of this deployment. It must carry exactly one signature, by the log key of one of
// these brokers, and be byte for byte in the form that Sign writes.
func Open(text []byte, deployment statement.Hash, keys map[statement.BrokerName]statement.Key) (Signed, error) {
	if len(text) > MaxCheckpoint {
		return Signed{}, fmt.Errorf("checkpoint is too large: %d bytes, and the limit is %d", len(text), MaxCheckpoint)
	}

	var why error = errors.New("no broker's log key is known")
	for name, key := range keys {
		known, err := verifier(origin(deployment), key)
		if err != nil {
			why = err
			continue
		}
		opened, err := note.Open(text, note.VerifierList(known))
		if err != nil {
			why = fmt.Errorf("not signed by any broker's log key: %w", err)
			continue
		}

		checkpoint, err := parse(opened.Text, deployment)
		if err != nil {
			return Signed{}, fmt.Errorf("checkpoint: %w", err)
		}

		// Outside services (witnesses) may have added their signatures after the broker's. Ignore those, as the C2SP
		// signed-note format specifies.
		own := opened.Text + "\n— " + opened.Sigs[0].Name + " " + opened.Sigs[0].Base64 + "\n"
		others, first := strings.CutPrefix(string(text), own)
		if !first || strings.Contains(others, "— "+opened.Sigs[0].Name+" ") || !canonical(opened.Sigs[0].Base64) {
			return Signed{}, errors.New("checkpoint: not in canonical form")
		}
		return Signed{Checkpoint: checkpoint, Broker: name, Text: []byte(own)}, nil
	}
	return Signed{}, fmt.Errorf("checkpoint: %w", why)
}

// canonical reports whether a text is canonical base64.
func canonical(text string) bool {
	_, err := base64.StdEncoding.Strict().DecodeString(text)
	return err == nil
}

func parse(text string, deployment statement.Hash) (Checkpoint, error) {
	lines := strings.Split(text, "\n")
	if len(lines) != 5 || lines[0] != origin(deployment) {
		return Checkpoint{}, errors.New("expected four lines: this deployment's origin, the size, the root and the state")
	}

	c := Checkpoint{Deployment: deployment}
	var err error
	if c.Size, err = strconv.ParseUint(lines[1], 10, 64); err != nil || c.Size > MaxSize {
		return Checkpoint{}, fmt.Errorf("invalid size %.40q: expected a number of events", lines[1])
	}

	root, errRoot := base64.StdEncoding.DecodeString(lines[2])
	state, errState := hex.DecodeString(strings.TrimPrefix(lines[3], stateLine))
	if errRoot != nil || errState != nil || len(root) != len(c.Root) || len(state) != len(c.State) {
		return Checkpoint{}, errors.New("the root and the state must each be a SHA-256 hash")
	}
	copy(c.Root[:], root)
	copy(c.State[:], state)

	if c.text(lines[0]) != text {
		return Checkpoint{}, errors.New("not in canonical form")
	}
	return c, nil
}
