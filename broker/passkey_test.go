package broker_test

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// withPasskeys returns a deployment in which db-admin needs approvals from bob and carol. needs is the quorum, and
// takes is how many of those approvals may come from passkeys.
func withPasskeys(t *testing.T, needs, takes int, factor policy.FactorKind) *brokertest.Deployment {
	return brokertest.New(t, func(doc *policy.Document) {
		brokertest.AddPasskeys(doc, "alice", "bob", "carol")
		role := doc.Roles["db-admin"]
		role.Approvals = policy.Approvals{Count: needs, From: []policy.Name{"bob", "carol"}}
		role.Passkeys = takes
		role.Factors.Approve = factor
		carol := doc.People["carol"]
		carol.Keys = append(carol.Keys, signtest.Public(signtest.SecurityEd25519("carol")))
		doc.People["carol"] = carol
		doc.Roles["db-admin"] = role
	})
}

// A compromised page gets a tap from each approver, and has it sign what it likes.
func TestThreat_MobileApprovalServerCannotUseMorePasskeysThanRoleAllows(t *testing.T) {
	for _, c := range []struct {
		needs, takes int
		taps, keys   []statement.Person
		opens        bool
	}{
		{1, 0, []statement.Person{"bob", "carol"}, nil, false},
		{1, 1, []statement.Person{"bob"}, nil, true},
		{1, 1, []statement.Person{"alice"}, nil, false},
		{2, 1, []statement.Person{"bob", "carol"}, nil, false},
		{2, 1, []statement.Person{"bob"}, []statement.Person{"bob"}, false},
		{2, 1, []statement.Person{"bob"}, []statement.Person{"carol"}, true},
		{2, 1, []statement.Person{"bob", "carol"}, []statement.Person{"carol"}, true},
		{2, 2, []statement.Person{"bob", "bob"}, nil, false},
		{2, 2, []statement.Person{"bob", "carol"}, nil, true},
	} {
		d := withPasskeys(t, c.needs, c.takes, policy.NoFactor)
		dossier := d.Dossier("alice", "db-admin", "db1", 600, d.Keys["alice"], c.keys...)
		for _, person := range c.taps {
			dossier.Decisions = append(dossier.Decisions, d.ApproveBy(person, brokertest.Passkey(person), dossier.Request))
		}
		if _, err := broker.Prove(d.Chain, dossier); (err == nil) != c.opens {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestThreat_PasskeyIsValidOnlyOnTheApprovalServerThatPolicyNames(t *testing.T) {
	d := withPasskeys(t, 1, 1, policy.SecurityKey)
	for what, c := range map[string]struct {
		change func(*signtest.Passkey)
		want   string
	}{
		"the page":                  {func(*signtest.Passkey) {}, "<nil>"},
		"a browser that says less":  {func(k *signtest.Passkey) { k.After = "}" }, "<nil>"},
		"a browser that says more":  {func(k *signtest.Passkey) { k.After = `,"crossOrigin":false,"other":"x"}` }, "<nil>"},
		"a subdomain":               {func(k *signtest.Passkey) { k.Origin = strings.Replace(k.Origin, "//", "//x.", 1) }, "the mobile approval server in the policy is"},
		"another port":              {func(k *signtest.Passkey) { k.Origin += ":8443" }, "the mobile approval server in the policy is"},
		"without TLS":               {func(k *signtest.Passkey) { k.Origin = strings.Replace(k.Origin, "s:", ":", 1) }, "not an https origin"},
		"in a frame":                {func(k *signtest.Passkey) { k.After = `,"crossOrigin":true}` }, "inside a frame"},
		"a second origin":           {func(k *signtest.Passkey) { k.After = `,"origin":"https://x.example"}` }, "a different message"},
		"without the user's PIN":    {func(k *signtest.Passkey) { k.Flags = signtest.Presence }, "did not verify its user"},
		"synced, as a security key": {func(k *signtest.Passkey) { k.Flags |= signtest.Synced }, "security key"},
		"carol's":                   {func(k *signtest.Passkey) { *k = brokertest.Passkey("carol") }, "does not belong to them"},
	} {
		key := brokertest.Passkey("bob")
		c.change(&key)
		dossier := d.Dossier("alice", "db-admin", "db1", 600, d.Keys["alice"])
		dossier.Decisions = append(dossier.Decisions, d.ApproveBy("bob", key, dossier.Request))
		if _, err := broker.Prove(d.Chain, dossier); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", what, err, c.want)
		}
	}
}

func TestRefusedPasskeyApprovalHasSpecificErrorCode(t *testing.T) {
	for takes, want := range []broker.Code{"passkey-not-taken", "key-foreign"} {
		d := withPasskeys(t, 1, takes, policy.NoFactor)
		if want == "key-foreign" { // a passkey signs without a token
			d.SignedIn("bob", d.Keys["bob"], statement.SignIn{Issuer: "corp", Token: "a.b.c", Salt: brokertest.Nonce()})
		}
		dossier := d.Dossier("alice", "db-admin", "db1", 600, d.Keys["alice"])
		dossier.Decisions = append(dossier.Decisions, d.ApproveBy("bob", brokertest.Passkey("bob"), dossier.Request))
		if _, err := broker.Prove(d.Chain, dossier); codeOf(err) != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestThreat_PasskeyCannotSignRequestsCertificatesOrPolicies(t *testing.T) {
	d := withPasskeys(t, 1, 1, policy.NoFactor)
	key := brokertest.Passkey("alice")
	honest := d.Dossier("alice", "db-admin", "db1", 600, d.Keys["alice"], "bob")
	certificate := d.Sign(statement.Certificate{Head: d.Head(statement.KindCertificate, "alice"),
		Grant: string(honest.Stem().Grant()), Key: signtest.Public(signtest.Ed25519("the page's"))}, "alice")
	asked := honest
	certified := honest
	asked.Request = d.Tap(key, statement.KindRequest, honest.Request.Payload)
	certified.Certificates = []statement.Proof{d.Tap(key, statement.KindCertificate, certificate.Payload)}
	_, errRequest := broker.Prove(d.Chain, asked)
	_, errCertificate := broker.Prove(d.Chain, certified)
	_, errPolicy := policy.Genesis(d.Tap(brokertest.Passkey("carol"), statement.KindPolicy, d.Chain.Proofs()[0].Payload))
	for _, err := range []error{errRequest, errCertificate, errPolicy} {
		if err == nil || !strings.Contains(err.Error(), "a passkey can only be used to approve") {
			t.Errorf("got %v", err)
		}
	}

	// Nor does a passkey stand where a key belongs.
	_, errKeys := statement.Encode(statement.Certificate{Head: d.Head(statement.KindCertificate, "alice"),
		Grant: string(honest.Stem().Grant()), Key: key.Key()})
	doc := d.Chain.Current().Sorted()
	doc.People["alice"] = policy.PersonEntry{Keys: []statement.Key{key.Key()}, Account: "alice"}
	if errKeys == nil || doc.Check() == nil {
		t.Errorf("as a certificate's key: %v; as a person's: %v", errKeys, doc.Check())
	}
}
