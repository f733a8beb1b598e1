package policy

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

const page Page = "https://approve.example"

func passkey(name string) statement.Key { return signtest.NewPasskey(name, string(page)).Key() }

func setPasskeys(d *Document, person statement.Person, keys ...statement.Key) {
	entry := d.People[person]
	entry.Passkeys = keys
	d.People[person] = entry
}

func TestMobileApprovalServerURLMustBeCanonicalHTTPSOrigin(t *testing.T) {
	for written, host := range map[string]string{
		"https://approve.corp.example": "approve.corp.example", "https://localhost:8443": "localhost",
		"": "", "approve.example": "", "http://approve.example": "", "https://Approve.example": "",
		"https://approve.example/": "", "https://approve.example:443": "", "https://approve.example:65536": "",
		"https://approve.example:08443": "", "https://192.0.2.1": "", "https://[::1]": "", "https://approve.example.": "",
		"https://bob@approve.example": "", "https://approve.example\n": "", "https://*.example": "",
	} {
		if got, err := ParseApprovalServer(written); got.Host() != host || (err == nil) != (host != "") {
			t.Errorf("%q: host %q, %v", written, got.Host(), err)
		}
	}
}

func TestInvalidPasskeySettingsAreRefused(t *testing.T) {
	role := func(change func(*Role)) func(*Document) {
		return func(d *Document) { changeRole(d, "phoned", change) }
	}
	bobHas := func(keys ...statement.Key) func(*Document) {
		return func(d *Document) { setPasskeys(d, "bob", keys...) }
	}
	var many []statement.Key
	for i := range MaxPasskeys + 1 {
		many = append(many, passkey(fmt.Sprint(i)))
	}
	for _, c := range []struct {
		change func(*Document)
		want   string
	}{
		{bobHas(many[:MaxPasskeys]...), "<nil>"},
		{bobHas(many...), "people.bob.passkeys: has 9 keys, but the limit is 8"},
		{bobHas(key("another")), "expected a key of type sk-ecdsa"},
		{bobHas(signtest.Public(signtest.SecurityECDSA("bob"))), "for the host name of a mobile approval server"},
		{bobHas(signtest.NewPasskey("bob", "https://example").Key()), "was created for example, not for approve.example"},
		{func(d *Document) { setPasskeys(d, "carol", passkey("bob")) }, "is already a passkey of bob"},
		{func(d *Document) { d.Page = "" }, "people.bob.passkeys: passkeys require a mobile approval server"},
		{func(d *Document) { d.Page = "" }, "roles.phoned.passkeys: passkeys require a mobile approval server"},
		{func(d *Document) { d.Page += "/" }, "no IP address, path"},
		{func(d *Document) { d.V = 4 }, "page: "},
		{func(d *Document) {
			for name, b := range d.Brokers {
				b.Address = "Approve.example:7443"
				d.Brokers[name] = b
			}
		}, "run the mobile approval server on a separate machine"},
		{func(d *Document) { d.Pins = map[statement.Key][]Pin{passkey("carol"): {}} }, "pins."},
		{role(func(r *Role) { r.Passkeys = 2 }), "requires, which is 1"},
		{role(func(r *Role) { r.Passkeys = -1 }), "requires, which is 1"},
		{role(func(r *Role) { r.Emergency = true }), "requires, which is 0"},
		{role(func(r *Role) { r.Networks = []string{"10.0.0.0/8"} }), "cannot be combined with networks"},
		{role(func(r *Role) { r.SignIn = "corp" }), "cannot be combined with SSO"},
		{role(func(r *Role) { r.Factors.Approve = SignInFactor }), "cannot be combined with SSO"},
	} {
		d := withEveryField()
		setPasskeys(&d, "bob", passkey("bob"))
		c.change(&d)
		d = d.Sorted()
		if err := d.Check(); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func TestKeysAndPasskeysBelongOnlyToTheirUser(t *testing.T) {
	d := withEveryField()
	setPasskeys(&d, "bob", passkey("bob"))
	for k, want := range map[statement.Key]bool{key("bob"): true, passkey("bob"): true, passkey("stranger"): false} {
		owner, listed := d.KeyOrPasskeyOwner(k)
		if listed != want || (owner == "bob") != want || d.HoldsKeyOrPasskey("bob", k) != want {
			t.Errorf("%s belongs to %q; want bob: %v", k.Label(), owner, want)
		}
	}
	here := statement.Signer{Key: passkey("bob"), Origin: string(page)}
	elsewhere := statement.Signer{Key: passkey("bob")}
	if !d.SignsOnPage("bob", here) || d.SignsOnPage("carol", here) || d.SignsOnPage("bob", elsewhere) {
		t.Error("want only bob's signature from the policy's origin")
	}
}
