package policy

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

// withPayloads returns a chain that stores the payloads as if they were verified revisions.
func withPayloads(payloads ...string) (c Chain) {
	for i, payload := range payloads {
		doc := &Document{Revision: uint64(i + 1)}
		c = c.with(doc, statement.Proof{Payload: []byte(payload)}, byStewards)
	}
	return c
}

// withPaddedRevisions returns a chain of empty documents that are padded to the size limit of 1 MiB.
func withPaddedRevisions(count int) Chain {
	padded := "{}" + strings.Repeat(" ", statement.MaxPolicy-2)
	return withPayloads(slices.Repeat([]string{padded}, count)...)
}

func TestAMalformedSavedHistoryIsRefusedDespiteItsChecksum(t *testing.T) {
	const (
		empty  = "\x00\x00\x00" // a field of length 0
		cutOff = "\xff\xff\xff" // a field that is longer than the file
	)
	fixed := strings.Repeat("\x00", 32+1+3) // a revision's hash, authority and size
	for _, c := range []struct{ name, text string }{
		{"no number of signatures", savedHeader + fixed + empty + empty},
		{"no revision", savedHeader},
		{"a truncated hash", savedHeader + fixed[:11]},
		{"a truncated payload", savedHeader + fixed + cutOff + empty + "\x00"},
		{"truncated topics", savedHeader + fixed + empty + cutOff + "\x00"},
		{"a truncated signature", savedHeader + fixed + empty + empty + "\x02" + cutOff + empty},
		{"a newer header", "verified policy history 9\n" + fixed + empty + empty + "\x00"},
	} {
		data := []byte(c.text)
		data = binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(data))
		if _, err := Load(data); !errors.Is(err, errSaved) {
			t.Fatalf("%s: Load returned %v", c.name, err)
		}
		if _, err := VerifySaved(data); !errors.Is(err, errSaved) {
			t.Fatalf("%s: VerifySaved returned %v", c.name, err)
		}
	}
}

func TestLoadRefusesARevisionThatIsDamagedOrFromANewerRelease(t *testing.T) {
	damaged := withPayloads("{}")
	damaged.links[0].hash[0] ^= 1
	for want, c := range map[string]Chain{
		"malformed":             damaged,
		"needs a newer release": withPayloads(fmt.Sprintf(`{"v":%d,"revision":1}`, Version+1)),
		"new_condition":         withPayloads(`{"new_condition":true}`),
	} {
		if _, err := Load(Save(c)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestReadingAnOldRevisionThatChangedInMemoryPanics(t *testing.T) {
	c := withPayloads("{}", "{}")
	c.links[0].hash[0] ^= 1
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, "has changed in memory") {
			t.Errorf("the panic is %s", got)
		}
	}()
	c.At(1)
}

func TestCacheOfDecodedRevisionsKeepsOnlyAFewLargeOnes(t *testing.T) {
	for _, l := range withPaddedRevisions(decodedRevisions + 1).links {
		l.document()
	}
	if got := len(decoded.docs); got != decodedRevisions {
		t.Errorf("the cache has %d revisions, want %d", got, decodedRevisions)
	}
}
