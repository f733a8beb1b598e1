package recording

import (
	"bytes"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/agekey"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// signedAs is the signature namespace for chunk headers. With a namespace of its own, a header's signature cannot be
// passed off as that of another kind of message.
const signedAs statement.Kind = "piece"

// Size limits of a chunk, in bytes.
const (
	MaxEvents = 512 << 10          // total size of a chunk's events before encryption
	maxSealed = MaxEvents + 32<<10 // after encryption; age adds 1557 bytes for each hybrid recipient
	maxHeader = 2 << 10
	MaxChunk  = 768 << 10 // size of the whole chunk as JSON, including its signed header
)

// Header is the part of a chunk that the host signs. It is not encrypted, so brokers can read it.
type Header struct {
	V          int                   `json:"v"` // the format version, always 1
	Deployment statement.Hash        `json:"deployment"`
	Host       statement.HostName    `json:"host"`
	Grant      broker.GrantID        `json:"grant,omitzero"` // empty for a break-glass session
	Session    string                `json:"session"`        // the session ID, such as s-3, or e-7 for break-glass
	Service    string                `json:"service"`        // sshd or sudo
	Account    statement.Account     `json:"account"`        // the login account, or sudo's target account
	Recording  statement.RecordingID `json:"recording"`
	Began      statement.Time        `json:"began"` // start of the recording; event times are relative to it

	Number   uint64         `json:"number"`            // position in the recording, starting at 1
	Previous statement.Hash `json:"previous,omitzero"` // hash of the previous header; zero in the first chunk
	Until    statement.Time `json:"until"`             // when the chunk was encrypted and signed
	Last     bool           `json:"last,omitzero"`
	Sealed   statement.Hash `json:"sealed"` // hash of Piece.Sealed
}

// Piece is one chunk of a recording, as hosts send it and brokers store it.
type Piece struct {
	Proof  statement.Proof `json:"proof"`  // the signed Header, whose hash identifies the chunk
	Sealed []byte          `json:"sealed"` // the events, encrypted with age
}

// Seal encrypts encoded events and signs the header, to produce a chunk. It sets the header's V and Sealed.
func Seal(h Header, events []byte, recipients []policy.Recipient, host ssh.Signer) (Piece, error) {
	if len(events) > MaxEvents {
		return Piece{}, fmt.Errorf("a chunk has %d bytes of events, and the limit is %d", len(events), MaxEvents)
	}

	sealed, err := encrypt(events, recipients)
	if err != nil {
		return Piece{}, fmt.Errorf("cannot encrypt a chunk: %w", err)
	}

	h.V = 1
	h.Sealed = statement.HashOf(sealed)
	if err := h.check(); err != nil {
		return Piece{}, err
	}

	payload, err := json.Marshal(h)
	if err != nil {
		return Piece{}, err
	}
	proof, err := statement.SignPayload(signedAs, payload, host)
	return Piece{proof, sealed}, err
}

func encrypt(events []byte, recipients []policy.Recipient) ([]byte, error) {
	to, err := agekey.Parse(recipients...)
	if err != nil {
		return nil, err
	}

	var sealed bytes.Buffer
	w, err := age.Encrypt(&sealed, to...)
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(events); err != nil {
		return nil, err
	}
	err = w.Close()
	return sealed.Bytes(), err
}

// Encode returns the chunk as JSON.
func (p Piece) Encode() ([]byte, error) { return json.Marshal(p) }

// ParsePiece decodes a chunk from JSON without verifying it.
func ParsePiece(data []byte) (p Piece, err error) {
	if len(data) > MaxChunk {
		return p, fmt.Errorf("a chunk is too large: %d bytes, and the limit is %d", len(data), MaxChunk)
	}
	if err := statement.DecodeStrict(data, &p); err != nil {
		return Piece{}, fmt.Errorf("not a recording chunk: %w", err)
	}
	return p, nil
}

// Claimed returns the header without verifying who signed it.
func (p Piece) Claimed() (h Header, err error) {
	if len(p.Proof.Payload) > maxHeader {
		return h, fmt.Errorf("a chunk's header is too large: %d bytes, and the limit is %d", len(p.Proof.Payload), maxHeader)
	}
	if err := statement.DecodeStrict(p.Proof.Payload, &h); err != nil {
		return Header{}, fmt.Errorf("invalid chunk header: %w", err)
	}
	if err := h.check(); err != nil {
		return Header{}, err
	}
	return h, nil
}

// ErrAltered is returned by Verify if the header is valid but the encrypted data does not match its hash.
var ErrAltered = errors.New("the encrypted data does not match what was signed")

// Verify checks the signature and the hash of the encrypted data, and returns the header with the key that signed it.
// The caller must compare that key with the identity of the header's host, and the deployment with its own.
func (p Piece) Verify() (Header, statement.Key, error) {
	h, err := p.Claimed()
	if err != nil {
		return Header{}, "", err
	}

	if len(p.Proof.Signatures) != 1 {
		return Header{}, "", fmt.Errorf("a chunk has %d signatures: expected only its host's", len(p.Proof.Signatures))
	}
	signers, err := statement.OpenPayload(signedAs, p.Proof)
	if err != nil {
		return Header{}, "", err
	}

	if len(p.Sealed) > maxSealed || statement.HashOf(p.Sealed) != h.Sealed {
		return Header{}, "", ErrAltered
	}
	return h, signers[0].Key, nil
}

func (h Header) check() error {
	_, errHost := statement.ParseHostName(string(h.Host))
	_, errAccount := statement.ParseAccount(string(h.Account))
	_, errID := statement.ParseRecordingID(string(h.Recording))
	err := errors.Join(errHost, errAccount, errID)
	if err == nil && h.Grant != "" {
		_, err = broker.ParseGrantID(string(h.Grant))
	}

	switch {
	case err != nil:
		return fmt.Errorf("invalid chunk header: %w", err)
	case h.V != 1:
		return fmt.Errorf("a chunk has version %d, but this program reads version 1", h.V)
	case !word().MatchString(h.Session) || !word().MatchString(h.Service):
		return errors.New("invalid chunk header: the session and the service may contain only a-z, 0-9 and -")
	case h.Number == 0 || (h.Number == 1) != h.Previous.IsZero():
		return errors.New("invalid chunk header: it requires a number and, after the first chunk, the hash of the " +
			"previous chunk")
	case h.Began <= 0 || h.Until <= 0:
		return errors.New("invalid chunk header: its times are missing")
	}
	return nil
}

var word = text.LazyRegexp(`^[a-z][a-z0-9-]{0,31}$`)

// Events decrypts the chunk with one of the given private keys. If none fits, the error is an
// *age.NoIdentityMatchError.
//
// Call Verify first. Decryption does not prove who wrote the chunk, because anyone can encrypt data with the public
// key.
func (p Piece) Events(identities ...age.Identity) ([]Event, error) {
	plain, err := age.Decrypt(bytes.NewReader(p.Sealed), identities...)
	if err != nil {
		return nil, err
	}

	var events []Event
	for {
		e, err := ReadEvent(plain)
		if errors.Is(err, io.EOF) {
			return events, nil
		}
		if err != nil {
			return events, err
		}
		events = append(events, e)
	}
}
