package policy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"golang.org/x/crypto/cryptobyte"
)

// savedHeader starts a saved policy history. Brokers compare saved histories byte for byte, so any change to the
// encoding of deltas or topics needs a new version number here.
const savedHeader = "verified policy history 1\n"

var errSaved = errors.New("it is damaged, or a newer release wrote it")

// Save encodes a verified chain, so that Load can restore it without verifying every revision again. The data is meant
// for this program's own files.
func Save(c Chain) []byte {
	capacity := c.Memory() + 64*len(c.links)
	b := cryptobyte.NewBuilder(slices.Grow([]byte(savedHeader), capacity))
	for _, l := range c.links {
		b.AddBytes(l.hash[:])
		b.AddUint8(uint8(l.by))
		b.AddUint24(l.size)
		addField(b, l.packed.Payload)
		addField(b, l.changed)
		b.AddUint8(uint8(len(l.packed.Signatures)))
		for _, signature := range l.packed.Signatures {
			addField(b, signature)
		}
	}

	data := b.BytesOrPanic() // cannot panic, because no field is longer than statement.MaxPolicy
	return binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(data))
}

// Load decodes a chain that Save wrote. The chain shares memory with the data argument, which the caller must not
// modify.
//
// Load detects accidental damage, but does not verify signatures. Use it only for a file that is as well protected as
// the first revision, which is the root of trust. An attacker who can replace that revision has no need to forge later
// ones. For any other file, use VerifySaved.
func Load(data []byte) (Chain, error) {
	c, err := parseSaved(data)
	if err != nil {
		return Chain{}, err
	}
	c.newest, err = c.links[len(c.links)-1].decode()
	if err != nil {
		return Chain{}, err
	}
	verified.Store(new(c.links))
	return c, nil
}

// VerifySaved is like Load for data that someone else saved. It ignores the stored verification results and verifies
// every revision.
func VerifySaved(data []byte) (Chain, error) {
	unverified, err := parseSaved(data)
	if err != nil {
		return Chain{}, err
	}
	return Verify(unverified.Packed(0))
}

func parseSaved(data []byte) (Chain, error) {
	end := len(data) - crc32.Size
	hasHeader := end > len(savedHeader) && bytes.HasPrefix(data, []byte(savedHeader))
	if !hasHeader || crc32.ChecksumIEEE(data[:end]) != binary.BigEndian.Uint32(data[end:]) {
		return Chain{}, errSaved
	}

	var c Chain
	for s := cryptobyte.String(data[len(savedHeader):end]); !s.Empty(); {
		l := new(link)
		var by, signatures uint8
		isWhole := s.CopyBytes(l.hash[:]) &&
			s.ReadUint8(&by) &&
			s.ReadUint24(&l.size) &&
			readField(&s, &l.packed.Payload) &&
			readField(&s, &l.changed) &&
			s.ReadUint8(&signatures)
		l.by = authority(by)
		l.packed.Signatures = make([][]byte, signatures)
		for i := range signatures {
			isWhole = isWhole && readField(&s, &l.packed.Signatures[i])
		}
		if !isWhole {
			return Chain{}, errSaved
		}

		c.links = append(c.links, l)
		if revision, _ := cutDelta(l.packed.Payload); revision == uint64(len(c.links)) {
			l.base = c.links[baseOf(revision)-1]
		}
	}
	return c, nil
}
