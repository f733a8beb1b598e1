package storage

import (
	"bytes"
	"errors"
	"fmt"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// A raft entry holds a command as JSON. A signed payload of largePayload bytes or more may be stored separately: it is
// left out of the JSON, and appended to the entry in gzip format. That also avoids the overhead of base64.
//
// Inside the gzip data, the payload is preceded by its length, as events are in the audit log's files.
const (
	largePayload = 4 << 10
	lengthBytes  = 4 // size of the length field that precedes the payload in the gzip data
)

// EncodeEntry returns a command as the data of a raft entry.
func EncodeEntry(c fsm.Command) ([]byte, error) {
	payload := c.Proof.Payload
	if len(payload) < largePayload || len(payload) > statement.MaxPayload || !mayCompress(c) {
		return fsm.EncodeCommand(c)
	}
	c.Proof.Payload = nil
	data, err := fsm.EncodeCommand(c)
	if err != nil {
		return nil, err
	}
	return tiles.Compress(data, largeLevel, payload), nil
}

// mayCompress reports whether a command's payload may be compressed. Only host reports are compressed. The rules
// version must also be new enough to guarantee that every broker understands compressed entries.
func mayCompress(c fsm.Command) bool {
	return c.Kind == fsm.ReportHost && c.Rules >= feature.Compression
}

// EntryJSON returns the JSON part of a raft entry. If the command's payload was compressed, it is not in this part.
func EntryJSON(data []byte) []byte {
	text, _, _ := bytes.Cut(data, gzipMagic[:1]) // Cut where the gzip data begins. Its first byte, 0x1f, cannot occur in JSON.
	return text
}

// DecodeEntry is the inverse of EncodeEntry, with the errors of fsm.DecodeCommand.
func DecodeEntry(data []byte) (fsm.Command, error) {
	text := EntryJSON(data)
	c, err := fsm.DecodeCommand(text)
	if err != nil || len(text) == len(data) {
		return c, err
	}

	if len(c.Proof.Payload) > 0 || !mayCompress(c) {
		return fsm.Command{}, errors.New("command: this kind of command must not have a compressed payload")
	}
	leaf, err := tiles.Inflate(data[len(text):], lengthBytes+statement.MaxPayload)
	if err != nil {
		return fsm.Command{}, fmt.Errorf("command: %w", err)
	}
	c.Proof.Payload = leaf[min(lengthBytes, len(leaf)):]
	return c, nil
}
