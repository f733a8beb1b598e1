package storage

import (
	"bytes"
	"compress/gzip"
	"reflect"
	"slices"
	"testing"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

func reportOf(rules, size int) fsm.Command {
	return fsm.Command{V: fsm.CommandVersion, At: 1_800_000_000, Kind: fsm.ReportHost, Rules: rules,
		Proof: statement.Proof{Payload: bytes.Repeat([]byte("x"), size), Signatures: [][]byte{{0x1f}}}}
}

func TestOnlyLargeReportsAreCompressedAndOnlyIfClusterVersionAllowsIt(t *testing.T) {
	for name, c := range map[string]struct {
		command      fsm.Command
		isCompressed bool
	}{
		"a small report":          {reportOf(feature.Compression, largePayload-1), false},
		"the largest report":      {reportOf(feature.Compression, statement.MaxPayload), true},
		"one under earlier rules": {reportOf(feature.Compression-1, statement.MaxPayload), false},
	} {
		data, err := EncodeEntry(c.command)
		plain, _ := fsm.EncodeCommand(c.command)
		if err != nil || bytes.Equal(data, plain) == c.isCompressed || len(data) > len(plain) {
			t.Errorf("%s: %d bytes for %d, %v", name, len(data), len(plain), err)
		}
		if back, err := DecodeEntry(data); err != nil || !reflect.DeepEqual(back, c.command) {
			t.Errorf("%s: it is read as another command, %v", name, err)
		}
	}
}

func TestBadCompressedEntriesAreRefused(t *testing.T) {
	entry := func(c fsm.Command, size int) []byte {
		data, _ := fsm.EncodeCommand(c)
		return tiles.Compress(data, gzip.BestSpeed, make([]byte, size))
	}
	for name, data := range map[string][]byte{
		"too long a payload": entry(reportOf(feature.Compression, 0), statement.MaxPayload+1),
		"two payloads":       entry(reportOf(feature.Compression, 1), 1),
		"earlier rules":      entry(reportOf(feature.Compression-1, 0), 1),
		"bytes after it":     append(entry(reportOf(feature.Compression, 0), 1), 0),
	} {
		if _, err := DecodeEntry(data); err == nil {
			t.Errorf("%s: it is read", name)
		}
	}
}

func FuzzDecodeEntry(f *testing.F) {
	for _, size := range []int{1, largePayload} {
		data, _ := EncodeEntry(reportOf(feature.Compression, size))
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := DecodeEntry(data)
		if err != nil {
			return
		}
		// Followers check the clock by the JSON alone.
		if head, err := fsm.DecodeCommand(EntryJSON(data)); err != nil || head.At != c.At {
			t.Errorf("the JSON has the time %v, the command %v: %v", head.At, c.At, err)
		}
		if slices.Contains(data, gzipMagic[0]) && len(c.Proof.Payload) > statement.MaxPayload {
			t.Errorf("a payload of %d bytes", len(c.Proof.Payload))
		}
	})
}
