package policy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"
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

func TestDeltaCompressedRevisionsRoundTripToSignedBytes(t *testing.T) {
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
func TestSavedPolicyHistoryEncodingNeverChanges(t *testing.T) {
	c, _ := withJoiners(t, 40)
	if got := statement.HashOf(Save(c)).String(); got != "d57c383beaee0a3e1c9d636f55b6aa038311bbacc6d1be7774a142a269e82fe8" {
		t.Errorf("the hash is %s", got)
	}
}

func TestThreat_AlteredCompressedRevisionCannotYieldADifferentPolicy(t *testing.T) {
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

func TestThreat_RollbacksGapsAndForksAreDetectedInCompressedHistory(t *testing.T) {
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

func TestThreat_VerificationCacheDoesNotHideBadSignature(t *testing.T) {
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

func TestThreat_VerifyingSavedHistoryDoesNotTrustItsStoredResults(t *testing.T) {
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

func TestCompressedRevisionCannotExpandPastThePolicySizeLimit(t *testing.T) {
	copyAll := []byte{0, 0, 0, 0, 0, 0, 1, 0, 0}
	if _, err := applyDelta(nil, make([]byte, 1<<16), bytes.Repeat(copyAll, 17)); err == nil {
		t.Error("it gave more than 1 MiB")
	}
}

func TestCompressedRevisionCanExpandToExactlyThePolicySizeLimit(t *testing.T) {
	c := withPaddedRevisions(2)
	if got := len(c.Proof(2).Payload); got != statement.MaxPolicy {
		t.Errorf("it expands to %d bytes", got)
	}
}

func TestMalformedCompressedRevisionIsRefused(t *testing.T) {
	c, _ := withJoiners(t, 1)
	for name, steps := range map[string][]byte{
		"the added bytes are missing":   {0, 0, 99, 0, 0, 0, 0, 0, 0},
		"the length to copy is missing": {0, 0, 0, 0, 0, 0},
	} {
		delta := append([]byte{deltaMark, 0, 0, 0, 2}, steps...)
		if _, err := c.Unpack(statement.Proof{Payload: delta}); !errors.Is(err, errDelta) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if _, err := Verify([]statement.Proof{{Payload: []byte{deltaMark, 0, 0, 0, 1}}}); err == nil {
		t.Error("a delta was accepted as revision 1, which has no base")
	}
}

func TestCompressedRevisionDoesNotRepeatTextOfThePreviousOne(t *testing.T) {
	base := bytes.Repeat([]byte("a"), deltaBlock)
	payload := append([]byte("b"), base...)
	if delta := makeDelta(2, base, payload); bytes.Contains(delta, []byte("a")) {
		t.Errorf("the delta repeats its base: %q", delta)
	}
}

func TestRevisionThatSharesNothingWithThePreviousOneIsStoredWhole(t *testing.T) {
	c := withPayloads("first", "second")
	for _, p := range []statement.Proof{c.Packed(1)[0], c.Proof(2)} {
		if string(p.Payload) != "second" {
			t.Errorf("got %q", p.Payload)
		}
	}
}

func TestPolicyHistoryRecognisesARevisionWhetherCompressedOrNot(t *testing.T) {
	c, proofs := withJoiners(t, 2)
	packed := c.Packed(1)[0]
	for form, p := range map[string]statement.Proof{"whole": proofs[1], "packed": packed} {
		if _, err := c.Unpack(p); !errors.Is(err, ErrKnown) {
			t.Errorf("%s: Unpack returned %v", form, err)
		}
		if !reflect.DeepEqual(c.Whole(p), proofs[1]) {
			t.Errorf("%s: Whole did not return the signed revision", form)
		}
		if !reflect.DeepEqual(c.Until(1).Whole(p), p) {
			t.Errorf("%s: Whole changed a revision that is newer than the chain", form)
		}
	}
}

func TestErrorForInvalidPolicyHistorySaysWhatIsWrong(t *testing.T) {
	_, proofs := withJoiners(t, 3)
	altered := proofs[1]
	altered.Payload = bytes.ReplaceAll(altered.Payload, []byte("joiner"), []byte("joined"))
	for want, history := range map[string][]statement.Proof{
		"does not contain a policy":  nil,
		"a line is repeated":         {proofs[0], proofs[0]},
		"revision 2 must come first": {proofs[0], proofs[2]},
		"signature 1":                {proofs[0], altered},
	} {
		// Put the valid history in the cache, which must not hide the problem.
		if _, err := Verify(proofs); err != nil {
			t.Fatal(err)
		}
		if _, err := Verify(history); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestPolicyHistoryIsExportedCompressedOnlyAbove6MiB(t *testing.T) {
	c := withPaddedRevisions(7)
	for revisions, want := range map[uint64]bool{6: false, 7: true} {
		second := c.Until(revisions).Export()[1]
		isPacked := len(second.Payload) < statement.MaxPolicy
		if isPacked != want {
			t.Errorf("%d MiB: packed is %v", revisions, isPacked)
		}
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
