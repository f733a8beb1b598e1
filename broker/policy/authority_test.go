package policy

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// withChangedCustodian returns withBreakglass's policy with the custodian c4 instead of c3.
func withChangedCustodian() Document {
	doc := withBreakglass()
	changeBreakglass(func(b *Breakglass) { delete(b.Custodians, "c3"); b.Custodians["c4"] = key("c4") })(&doc)
	return doc
}

// withNewSteward returns withBreakglass's policy with heidi as the only steward.
func withNewSteward() Document {
	doc := withBreakglass()
	doc.People["heidi"] = person("heidi")
	doc.Stewards = Stewards{Threshold: 1, People: []statement.Person{"heidi"}}
	return doc
}

// TestThreat_BreakglassChangesNeedStewardsAndCustodians signs revisions for a policy that needs two of three stewards,
// and two of c1, c2 and c3.
func TestThreat_BreakglassChangesNeedStewardsAndCustodians(t *testing.T) {
	first := genesis(t, withBreakglass(), "carol", "dave")
	before := advance(t, first, withChangedCustodian(), "carol", "dave", "c1", "c2") // c3 was removed, and c4 came
	unguarded := withChangedCustodian()
	unguarded.Breakglass = nil
	cut := withChangedCustodian()
	changeBreakglass(func(b *Breakglass) { b.Delay = 1 })(&cut)
	back := withBreakglass()
	reshuffled := withNewSteward()
	reshuffled.Breakglass = nil
	replaced := withNewSteward()
	replaced.Breakglass = withChangedCustodian().Breakglass

	for what, test := range map[string]struct {
		doc     Document
		signers string
		want    error
		says    string
	}{
		"custodians change with both quorums": {back, "carol frank c1 c4", nil, ""},
		"every custodian and every steward":   {back, "carol dave frank c1 c2 c4", nil, ""},
		"stewards alone": {back, "carol dave frank", ErrUnsigned,
			"0 of the 2 required custodians"},
		"one custodian too few": {back, "carol dave c1", ErrUnsigned,
			"1 of the 2 required custodians"},
		"one steward too few": {back, "dave c1 c2", ErrUnsigned,
			"1 of the 2 required stewards"},
		"two keys of one steward": {back, "dave dave-spare c1 c2", ErrUnsigned,
			"1 of the 2 required stewards"},
		"a custodian who was removed": {back, "carol dave c1 c3", ErrUnsigned,
			"does not belong to a steward or a custodian"},
		"a custodian whom the revision itself names": {back, "carol dave c3 c2", ErrUnsigned,
			"does not belong to a steward or a custodian"},
		"a steward in place of a custodian": {back, "carol dave frank c1", ErrUnsigned,
			"1 of the 2 required custodians"},
		"a person who is neither": {back, "carol dave c1 c2 alice", ErrUnsigned,
			"does not belong to a steward or a custodian"},
		"all custodians without a steward": {back, "c1 c2 c4", ErrUnsigned,
			"custodians cannot do alone"},
		"break-glass is removed by stewards alone": {unguarded, "carol dave", ErrUnsigned,
			"0 of the 2 required custodians"},
		"break-glass is removed by both": {unguarded, "carol dave c1 c2", nil, ""},
		"a shorter delay by stewards alone": {cut, "carol dave", ErrUnsigned,
			"0 of the 2 required custodians"},
		"a shorter delay by custodians alone":                {cut, "c1 c2", ErrUnsigned, "custodians cannot do alone"},
		"something else by stewards":                         {withChangedCustodian(), "carol dave", nil, ""},
		"something else by stewards, and a custodian beside": {withChangedCustodian(), "carol dave c1", nil, ""},
		"something else by custodians": {withChangedCustodian(), "c1 c4", ErrAnnounced,
			"c1, c4 signed it, and it takes effect 1h after it was first seen"},
		"new stewards by custodians":                         {replaced, "c1 c4", ErrAnnounced, ""},
		"new stewards by custodians and the one who is left": {replaced, "dave c1 c4", ErrAnnounced, ""},
		"new stewards by one custodian":                      {replaced, "dave c1", ErrUnsigned, ""},
		"new stewards by a removed custodian":                {replaced, "c1 c3", ErrUnsigned, ""},
		"new stewards and no break-glass by custodians": {reshuffled, "c1 c4", ErrUnsigned,
			"custodians cannot do alone"},
	} {
		t.Run(what, func(t *testing.T) {
			_, err := before.Advance(signed(t, before.Next(test.doc, 1_900_000_000), strings.Fields(test.signers)...))
			if !errors.Is(err, test.want) || (err != nil && !strings.Contains(err.Error(), test.says)) {
				t.Errorf("got %v, want %v (%s)", err, test.want, test.says)
			}
		})
	}
}

// TestThreat_OneCustodianCannotSignTwice adds the same signature twice. The statement is refused before signers are
// counted.
func TestThreat_OneCustodianCannotSignTwice(t *testing.T) {
	before := genesis(t, withBreakglass(), "carol", "dave")
	p := signed(t, before.Next(withNewSteward(), 1_900_000_000), "c1")
	p.Signatures = append(p.Signatures, p.Signatures[0])
	if _, err := before.Advance(p); err == nil || errors.Is(err, ErrAnnounced) {
		t.Errorf("got %v", err)
	}
}

func TestThreat_CustodiansCannotStartADeployment(t *testing.T) {
	if _, err := Genesis(signed(t, withBreakglass(), "c1", "c2", "c3")); !errors.Is(err, ErrUnsigned) {
		t.Errorf("got %v", err)
	}
}

// TestRevisionSignedByCustodiansIsOnlyAnnouncedUntilItIsAdopted also lets the new steward sign the next revision.
func TestRevisionSignedByCustodiansIsOnlyAnnouncedUntilItIsAdopted(t *testing.T) {
	before := genesis(t, withBreakglass(), "carol", "dave")
	p := signed(t, before.Next(withNewSteward(), 1_900_000_000), "c3", "c1")
	_, err := before.Advance(p)
	var early *Announced
	if !errors.As(err, &early) {
		t.Fatalf("got %v", err)
	}
	early.Next = nil
	want := &Announced{Revision: 2, By: []CustodianName{"c1", "c3"}, Delay: BreakglassDelay}
	if diff := cmp.Diff(want, early); diff != "" {
		t.Error(diff)
	}
	after, err := before.Adopt(p)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := after.Advance(p); !errors.Is(err, ErrKnown) {
		t.Errorf("shown again: %v", err)
	}
	former := signed(t, after.Next(withNewSteward(), 1_950_000_000), "carol", "dave")
	if _, err := after.Advance(former); !errors.Is(err, ErrUnsigned) {
		t.Errorf("the former stewards signed the next: %v", err)
	}
	advance(t, after, withNewSteward(), "heidi")
}

// TestThreat_FirstRevisionWinsIfStewardsAndCustodiansSignRivalOnes shows revisions of one number by stewards and by
// custodians. The first one that counted stays, and it is no fork, which would stop every host.
func TestThreat_FirstRevisionWinsIfStewardsAndCustodiansSignRivalOnes(t *testing.T) {
	before := genesis(t, withBreakglass(), "carol", "dave")
	custodians := signed(t, before.Next(withNewSteward(), 1_900_000_000), "c1", "c2")
	others := signed(t, before.Next(withNewSteward(), 1_900_000_001), "c2", "c3")
	stewards := signed(t, before.Next(withBreakglass(), 1_900_000_000), "carol", "dave")
	again := signed(t, before.Next(withBreakglass(), 1_900_000_001), "carol", "dave")

	overtaken, err := before.Advance(stewards)
	if err != nil {
		t.Fatal(err)
	}
	replaced, err := before.Adopt(custodians)
	if err != nil {
		t.Fatal(err)
	}
	for what, test := range map[string]struct {
		chain Chain
		shown statement.Proof
		want  error
		says  string
	}{
		"stewards overtook, then the custodians' is shown": {overtaken, custodians, ErrForeign,
			"the stewards signed a different revision"},
		"the custodians' counted, then the stewards' is late": {replaced, stewards, ErrForeign,
			"custodians signed a different revision"},
		"custodians signed two": {replaced, others, ErrForeign,
			"custodians signed a different revision"},
		"stewards signed two": {overtaken, again, ErrFork, ""},
	} {
		t.Run(what, func(t *testing.T) {
			for _, follow := range []func(statement.Proof) (Chain, error){test.chain.Advance, test.chain.Adopt} {
				if _, err := follow(test.shown); !errors.Is(err, test.want) ||
					!strings.Contains(err.Error(), test.says) {
					t.Errorf("got %v, want %v (%s)", err, test.want, test.says)
				}
			}
		})
	}
}

func TestARefusedRevisionSaysWhichSignatureIsMissing(t *testing.T) {
	plain := example()
	guarded := withBreakglass()
	changed := withChangedCustodian()
	withPINs := withStewardFactor(SecurityKey)
	by := func(keys ...statement.Key) (signers []statement.Signer) {
		for _, key := range keys {
			signers = append(signers, statement.Signer{Key: key, Presence: true})
		}
		return signers
	}
	for _, c := range []struct {
		before, next Document
		signers      []statement.Signer
		want         string
	}{
		{plain, guarded, by(key("dave")), "<nil>"},
		{plain, plain, by(key("c1")), "key " + key("c1").Fingerprint() + " does not belong to a steward:"},
		{guarded, guarded, by(key("c1"), key("c2")), "0 of the 2 required stewards"},
		{guarded, changed, by(key("c1")), "0 of the 2 required stewards"},
		{withPINs, withPINs, by(key("dave")), "stewards must sign it with a security key, but"},
		{withPINs, withPINs, by(signtest.Public(withPIN("dave"))), "stewards must sign it with a security key and its PIN"},
	} {
		if _, err := c.before.authorize(&c.next, c.signers); !strings.HasPrefix(fmt.Sprint(err), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
	if (Signatures{}).Complete() {
		t.Error("no signatures are complete")
	}
}

func TestEveryChangeOfBreakglassNeedsCustodians(t *testing.T) {
	before := withBreakglass()
	for i, change := range []func(*Breakglass){func(b *Breakglass) { b.Needed++ }, func(b *Breakglass) { b.Longest++ }} {
		next := withBreakglass()
		change(next.Breakglass)
		if s, _ := before.Signatures(&next, nil); s.Needed != before.Breakglass.Needed {
			t.Errorf("change %d needs %d custodians", i, s.Needed)
		}
	}
}
