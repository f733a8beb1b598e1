package storage

import (
	"bytes"
	"errors"
	"fmt"

	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/feature"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
)

// A raft entry holds a command as JSON. If the command's payload has largePayload bytes or more, the payload may be
// taken out of the JSON and appended in gzip format, which also avoids the overhead of base64. The compressed data
// starts with a length prefix, like an event in a bundle of the audit log.
const (
	largePayload = 4 << 10
	lengthBytes  = 4 // size of the length prefix in that framing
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

// mayCompress reports whether a command's payload may be compressed. That applies only to hosts' reports, and only
// under a rules version that guarantees that every broker can read them.
func mayCompress(c fsm.Command) bool {
	return c.Kind == fsm.ReportHost && c.Rules >= feature.Compression
}

// EntryJSON returns the JSON of a raft entry's command, which may lack the payload.
func EntryJSON(data []byte) []byte {
	text, _, _ := bytes.Cut(data, gzipMagic[:1]) // JSON never contains gzip's first byte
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
