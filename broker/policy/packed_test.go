package policy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"reflect"
	"slices"
	"testing"

	"pim-ssh/broker/statement"
)

// withJoiners returns a chain in which each revision replaces one user by another, and its revisions as they were signed.
func withJoiners(t testing.TB, revisions int) (c Chain, proofs []statement.Proof) {
	for i := range revisions {
		doc := example()
		doc.People["joiner"] = PersonEntry{Keys: []statement.Key{numberedKey(i)}, Account: "joiner"}
		proofs = append(proofs, signed(t, c.Next(doc, 1_900_000_000), "dave"))
		var err error
		if c, err = c.Extend(proofs[i:], Chain.Advance); err != nil {
			t.Fatal(err)
		}
	}
	verified.Store(nil)
	return c, proofs
}

func TestEveryRevisionComesBackAsItWasSigned(t *testing.T) {
	c, proofs := withJoiners(t, deltaRadix*deltaRadix+deltaRadix+2)
	sent, errSent := Verify(c.Packed(0))
	before := statement.Verifications()
	loaded, errLoaded := Load(Save(c))
	again, errAgain := Verify(proofs)
	if err := errors.Join(errSent, errLoaded, errAgain); err != nil {
		t.Fatal(err)
	}
	if count := statement.Verifications() - before; count != 0 {
		t.Errorf("%d signatures were verified a second time", count)
	}
	for name, other := range map[string]Chain{"sent": sent, "loaded": loaded, "verified again": again} {
		if !reflect.DeepEqual(other.Proofs(), proofs) || !bytes.Equal(Save(other), Save(c)) {
			t.Errorf("%s: the history differs", name)
		}
	}
	want, _ := Parse(proofs[40].Payload)
	if got, _ := loaded.At(41); !reflect.DeepEqual(got, want) {
		t.Error("an old revision decodes differently than it was parsed")
	}
	if size := len(c.Packed(1)[0].Payload); size > 300 {
		t.Errorf("a new key takes a delta of %d bytes", size)
	}
}

// Brokers of different builds compare these bytes. If this fails, savedHeader needs a new number and a migration.
func TestTheSavedFormDoesNotChange(t *testing.T) {
	c, _ := withJoiners(t, 40)
	if got := statement.HashOf(Save(c)).String(); got != "d57c383beaee0a3e1c9d636f55b6aa038311bbacc6d1be7774a142a269e82fe8" {
		t.Errorf("the hash is %s", got)
	}
}

func TestThreatAnAlteredDeltaGivesNoOtherPolicy(t *testing.T) {
	c, _ := withJoiners(t, 3)
	honest := c.Packed(2)[0]
	for i := range honest.Payload {
		altered := statement.Proof{Payload: bytes.Clone(honest.Payload), Signatures: honest.Signatures}
		altered.Payload[i] ^= 1
		next, err := c.Until(2).Extend([]statement.Proof{altered}, Chain.Adopt)
		if err == nil && !bytes.Equal(Save(next), Save(c)) {
			t.Errorf("byte %d gives another history", i)
		}
	}
	if _, err := c.Until(2).Adopt(honest); err == nil {
		t.Error("a delta counts as a signed revision")
	}
}

func TestThreatPackedRollbacksGapsAndForksAreNoticed(t *testing.T) {
	c, _ := withJoiners(t, 4)
	rival := advance(t, c.Until(2), example(), "dave")
	if _, err := c.Extend(rival.Packed(0), Chain.Advance); !errors.Is(err, ErrFork) {
		t.Errorf("a fork of an older revision: %v", err)
	}
	if _, err := rival.Extend(c.Packed(3), Chain.Advance); err == nil {
		t.Error("a revision of the other branch was added")
	}
	if _, err := c.Until(2).Extend(c.Packed(3), Chain.Advance); !errors.Is(err, ErrGap) {
		t.Errorf("a gap: %v", err)
	}
	if got, err := c.Extend(c.Until(2).Packed(0), Chain.Advance); err != nil || got.Ref() != c.Ref() {
		t.Errorf("old revisions lead to revision %d: %v", got.Ref().Revision, err)
	}
}

func TestThreatEarlierVerificationHidesNoBadSignature(t *testing.T) {
	c, whole := withJoiners(t, 3)
	for _, proofs := range [][]statement.Proof{whole, c.Packed(0)} {
		if _, err := Verify(proofs); err != nil {
			t.Fatal(err)
		}
		proofs[1].Signatures = proofs[2].Signatures
		if _, err := Verify(proofs); err == nil {
			t.Error("a known payload passes with another signature")
		}
	}
}

func TestThreatAnotherProgramsResultsAreNotBelieved(t *testing.T) {
	c, _ := withJoiners(t, 3)
	lie := *c.links[1]
	lie.changed = nil
	lie.by = byCustodians
	lying := Chain{links: []*link{c.links[0], &lie, c.links[2]}}
	if got, err := VerifySaved(Save(lying)); err != nil || !bytes.Equal(Save(got), Save(c)) {
		t.Errorf("false results were kept: %v", err)
	}
	lie.packed.Signatures = c.links[2].packed.Signatures
	if _, err := VerifySaved(Save(lying)); err == nil {
		t.Error("an unsigned revision was accepted")
	}
}

func TestADamagedSavedHistoryDoesNotLoad(t *testing.T) {
	c, _ := withJoiners(t, 3)
	data := Save(c)
	for i := range data {
		flipped := bytes.Clone(data)
		flipped[i] ^= 4
		for _, damaged := range [][]byte{flipped, data[:i]} {
			if _, err := Load(damaged); err == nil {
				t.Fatalf("damage at byte %d is not noticed", i)
			}
		}
	}
}

func TestADeltaCannotExpandPastThePolicyLimit(t *testing.T) {
	copyAll := []byte{0, 0, 0, 0, 0, 0, 1, 0, 0}
	if _, err := applyDelta(nil, make([]byte, 1<<16), bytes.Repeat(copyAll, 17)); err == nil {
		t.Error("it gave more than 1 MiB")
	}
}

func FuzzDelta(f *testing.F) {
	c, proofs := withJoiners(f, 2)
	f.Add(proofs[0].Payload, proofs[1].Payload)
	f.Add(proofs[0].Payload, c.Packed(1)[0].Payload)
	f.Fuzz(func(t *testing.T, base, data []byte) {
		if p, err := c.Unpack(statement.Proof{Payload: data}); err == nil && len(p.Payload) > max(len(data), statement.MaxPolicy) {
			t.Errorf("it unpacks to %d bytes", len(p.Payload))
		}
		if delta := makeDelta(2, base, data); len(delta) < len(data) {
			_, steps := cutDelta(delta)
			if got, err := applyDelta(nil, base, steps); err != nil || !bytes.Equal(got, data) {
				t.Errorf("the delta gives %q: %v", got, err)
			}
		}
	})
}

func FuzzVerifySaved(f *testing.F) {
	c, _ := withJoiners(f, 3)
	data := Save(c)
	f.Add(data[:len(data)-crc32.Size])
	f.Fuzz(func(t *testing.T, data []byte) {
		got, err := VerifySaved(binary.BigEndian.AppendUint32(slices.Clip(data), crc32.ChecksumIEEE(data)))
		if err == nil && c.Place(got.Ref()) != Known {
			t.Errorf("it gives revision %v", got.Ref())
		}
	})
}
