package policy

import (
	"bytes"
	"errors"

	"golang.org/x/crypto/cryptobyte"

	"pim-ssh/broker/statement"
)

// A delta encodes a revision's payload as its differences from an earlier revision, called the base. It consists of
// deltaMark, the revision number, and a list of steps. Each step adds some new bytes, and then copies a range of the
// base. A delta need not be trusted, because signatures are checked on the payload that it produces.

const (
	deltaMark  = 0  // the first byte of a delta, which tells it apart from a full JSON payload
	deltaBlock = 32 // a delta copies from its base only where at least this many bytes match
	deltaRadix = 32 // every 32nd delta is based on a revision further back than the previous one; see baseOf
)

var errDelta = errors.New("a packed policy revision is malformed, or belongs to another policy history")

// baseOf returns the number of the revision against which the given revision is stored as a delta. The argument must be
// at least 2.
//
// The base is usually the previous revision. But every 32nd revision skips back 32 (33 is based on 1), every 1024th
// skips back 1024, and so on. Rebuilding a revision therefore takes at most about a hundred deltas.
func baseOf(revision uint64) uint64 {
	distance := uint64(1)
	for (revision-1)%(distance*deltaRadix) == 0 {
		distance *= deltaRadix
	}
	return revision - distance
}

// makeDelta returns the delta from base to payload, or the payload itself if that is shorter.
func makeDelta(revision uint64, base, payload []byte) []byte {
	blocks := make(map[[deltaBlock]byte]int, len(base)/deltaBlock)
	for at := 0; at+deltaBlock <= len(base); at += deltaBlock {
		blocks[[deltaBlock]byte(base[at:])] = at
	}

	var b cryptobyte.Builder
	b.AddUint8(deltaMark)
	b.AddUint32(uint32(revision))
	addStep := func(added []byte, from, length int) {
		addField(&b, added)
		b.AddUint24(uint32(from))
		b.AddUint24(uint32(length))
	}

	rest := payload
	for at := 0; at+deltaBlock <= len(rest); {
		from, isFound := blocks[[deltaBlock]byte(rest[at:])]
		if !isFound {
			at++
			continue
		}
		for at > 0 && from > 0 && rest[at-1] == base[from-1] {
			at--
			from--
		}
		length := firstDifference(rest[at:], base[from:])
		addStep(rest[:at], from, length)
		rest = rest[at+length:]
		at = 0
	}

	addStep(rest, 0, 0)
	if delta := b.BytesOrPanic(); len(delta) < len(payload) {
		return bytes.Clone(delta) // drop the spare capacity, because the delta stays in memory
	}
	return payload
}

// cutDelta splits a delta into its revision number and steps. revision is 0 if data is not a delta.
func cutDelta(data cryptobyte.String) (revision uint64, steps []byte) {
	var mark uint8
	var number uint32
	hasHeader := data.ReadUint8(&mark) && mark == deltaMark && data.ReadUint32(&number)
	if !hasHeader || number < 2 {
		return 0, nil
	}
	return uint64(number), data
}

// applyDelta rebuilds a revision by applying a delta's steps to the bytes of the base revision. It appends the result
// to payload, which must be empty.
func applyDelta(payload, base []byte, steps cryptobyte.String) ([]byte, error) {
	for !steps.Empty() {
		var added []byte
		var from, length uint32
		isWhole := readField(&steps, &added) && steps.ReadUint24(&from) && steps.ReadUint24(&length)
		isOutsideBase := int(from+length) > len(base)
		isTooLarge := len(payload)+len(added)+int(length) > statement.MaxPolicy
		if !isWhole || isOutsideBase || isTooLarge {
			return nil, errDelta
		}
		payload = append(payload, added...)
		payload = append(payload, base[from:from+length]...)
	}
	return payload, nil
}

func addField(b *cryptobyte.Builder, field []byte) {
	b.AddUint24LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes(field) })
}

func readField(s *cryptobyte.String, field *[]byte) bool {
	return s.ReadUint24LengthPrefixed((*cryptobyte.String)(field))
}
