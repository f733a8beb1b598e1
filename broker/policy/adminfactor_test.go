package policy

import (
	"errors"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// withStewardFactor returns a policy with two stewards who must both sign. Each has a plain key and a security key.
func withStewardFactor(factor FactorKind) Document {
	d := example()
	d.V = Version
	d.Stewards = Stewards{Threshold: 2, People: []statement.Person{"dave", "frank"}, SecondFactor: factor}
	for _, name := range d.Stewards.People {
		entry := d.People[name]
		entry.Keys = []statement.Key{signtest.Public(withPIN(string(name))), entry.Keys[0]}
		d.People[name] = entry
	}
	return d
}

func withPIN(name string) ssh.Signer { return signtest.SecurityEd25519(name) }

func withTouch(name string) ssh.Signer {
	return signtest.SecurityEd25519(name).WithFlags(signtest.Presence)
}

func signedWith(t *testing.T, doc Document, signers ...ssh.Signer) statement.Proof {
	t.Helper()
	payload, err := Draft(doc)
	if err != nil {
		t.Fatal(err)
	}
	p, err := statement.SignPayload(statement.KindPolicy, payload, signers...)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestThreat_ARevisionNeedsTheStrongerOfTheOldAndTheNewMFA(t *testing.T) {
	factors := []FactorKind{NoFactor, SecurityKeyTouch, SecurityKey} // in the order of the signers
	signers := []func(string) ssh.Signer{signer, withTouch, withPIN}
	for before, old := range factors {
		chain, err := Genesis(signedWith(t, withStewardFactor(old), withPIN("dave"), withPIN("frank")))
		if err != nil {
			t.Fatal(err)
		}
		for shown, sign := range signers {
			_, err := Genesis(signedWith(t, withStewardFactor(old), withPIN("dave"), sign("frank")))
			if (err == nil) != (shown >= before) {
				t.Errorf("a first revision with %q, signed with %q: %v", old, factors[shown], err)
			}
			for after, next := range factors {
				_, err := chain.Advance(signedWith(t, chain.Next(withStewardFactor(next), christmas), withPIN("dave"), sign("frank")))
				if enough := shown >= max(before, after); (enough && err != nil) || (!enough && !errors.Is(err, ErrUnsigned)) {
					t.Errorf("from %q to %q, signed with %q: %v", old, next, factors[shown], err)
				}
			}
		}
	}
}

func TestCustodiansCanReplaceAStewardsLostSecurityKey(t *testing.T) {
	doc := withStewardFactor(SecurityKey)
	doc.Breakglass = &Breakglass{Needed: 2, Longest: hour, Delay: hour,
		Custodians: map[CustodianName]statement.Key{"c1": key("c1"), "c2": key("c2")}}
	chain, err := Genesis(signedWith(t, doc, withPIN("dave"), withPIN("frank")))
	if err != nil {
		t.Fatal(err)
	}
	doc.People["frank"] = PersonEntry{Account: "frank", Keys: []statement.Key{signtest.Public(withPIN("spare"))}}
	rescue := signed(t, chain.Next(doc, christmas), "c1", "c2")
	if _, err := chain.Advance(rescue); !errors.Is(err, ErrAnnounced) {
		t.Fatalf("before the delay: %v", err)
	}
	if chain, err = chain.Adopt(rescue); err == nil {
		_, err = chain.Advance(signedWith(t, chain.Next(doc, christmas), withPIN("dave"), withPIN("spare")))
	}
	if err != nil {
		t.Error(err)
	}
}

func TestAPolicyWhoseAdminsCannotMeetItsMFAIsRefused(t *testing.T) {
	for want, change := range map[string]func(*Document){
		"only 1 of the 2 required stewards have one": func(d *Document) { d.People["frank"] = person("frank") },
		"no operator has one": func(d *Document) {
			d.Operators = []statement.Person{"bob"}
			d.OperatorSecondFactor = SecurityKeyTouch
		},
		`stewards.second_factor: unknown MFA method "totp"`:    func(d *Document) { d.Stewards.SecondFactor = TOTP },
		`operator_second_factor: unknown MFA method "sign-in"`: func(d *Document) { d.OperatorSecondFactor = SignInFactor },
		"requires signed policy format 6":                      func(d *Document) { d.V = 5 },
		`unknown MFA method "security-key-touch"`: func(d *Document) {
			changeRole(d, "root", func(r *Role) { r.Factors.Ask = SecurityKeyTouch })
		},
	} {
		doc := withStewardFactor(SecurityKey)
		change(&doc)
		if doc.Check() == nil || !strings.Contains(doc.Check().Error(), want) {
			t.Errorf("got %v, want %q", doc.Check(), want)
		}
	}
}

func TestAnMFAMethodIsNotStrongerThanItself(t *testing.T) {
	if SecurityKey.StrongerThan(SecurityKey) {
		t.Error("a security key is stronger than a security key")
	}
}
