package broker_test

import (
	"encoding/base64"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// company is a deployment with two identity providers. corp's group dba may request db-admin, and ci has the workload
// identity deploy.
type company struct {
	*brokertest.Deployment
	corp, ci *brokertest.Provider
}

// newCompany returns a new company. If edit is not nil, it changes db-admin and the rest of the first policy.
func newCompany(t *testing.T, edit func(*policy.Role, *policy.Document)) company {
	t.Helper()
	c := company{corp: brokertest.NewProvider(t, "corp"), ci: brokertest.NewProvider(t, "ci")}
	c.Deployment = brokertest.New(t, func(doc *policy.Document) {
		c.corp.AddTo(doc)
		doc.Issuers["ci"] = policy.Issuer{URL: c.ci.Issuer().URL, Keys: c.ci.Issuer().Keys}
		doc.Machines = map[statement.Person]policy.Machine{"deploy": {Issuer: "ci", Lasts: 600,
			Claims: map[string]string{"repository_id": "42", "run.ref": "main"}}}
		db := doc.Roles["db-admin"]
		web := doc.Roles["web-deploy"]
		db.Eligible = []policy.Name{"corp:dba", "engineers"}
		web.Eligible = []policy.Name{"deploy"}
		web.PlainKey = false
		web.Trusts = []statement.IssuerName{"ci"}
		if edit != nil {
			edit(&db, doc)
		}
		doc.Roles["db-admin"] = db
		doc.Roles["web-deploy"] = web
	})
	return c
}

// directoryApproves returns an edit that adds corp:leads to the role's approvers, and requires count approvals.
func directoryApproves(count int) func(*policy.Role, *policy.Document) {
	return func(r *policy.Role, _ *policy.Document) {
		r.Approvals = policy.Approvals{Count: count, From: []policy.Name{"approvers", "corp:leads"}}
		r.Trusts = []statement.IssuerName{"corp"}
	}
}

// logIn gives a user a new key, and a token from corp that is bound to that key and has the given name.
func (c company) logIn(person statement.Person, name string, claims brokertest.Claims) {
	key := brokertest.Key(c.T)
	all := brokertest.Claims{"groups": []string{"dba", "staff"}}
	maps.Copy(all, claims)
	c.SignedIn(person, key, c.corp.SignIn(c.Chain.Deployment(), name, key, all))
}

func (c company) logInJob(claims brokertest.Claims) {
	key := brokertest.Key(c.T)
	all := brokertest.Claims{"repository_id": 42, "run": map[string]string{"ref": "main"}}
	maps.Copy(all, claims)
	c.SignedIn("deploy", key, c.ci.MachineSignIn(c.Chain.Deployment(), key, all))
}

func (c company) dossier(asker statement.Person, approvers ...statement.Person) broker.Dossier {
	return c.Dossier(asker, "db-admin", "db1", 3600, brokertest.Key(c.T), approvers...)
}

func (c company) prove(d broker.Dossier) broker.Grant {
	c.T.Helper()
	g, err := broker.Prove(c.Chain, d)
	if err != nil {
		c.T.Fatal(err)
	}
	return g
}

// wantRefused checks that Prove refuses a grant proof, and that the innermost code is want.
func (c company) wantRefused(d broker.Dossier, want broker.Code) {
	c.T.Helper()
	if _, err := broker.Prove(c.Chain, d); codeOf(err) != want {
		c.T.Errorf("refused with %q, want %s: %v", codeOf(err), want, err)
	}
}

func secondsAgo(s statement.Seconds) int64 { return int64(brokertest.Now().Add(-s)) }

func TestUnlistedSSOUserCanGetGrant(t *testing.T) {
	c := newCompany(t, func(_ *policy.Role, doc *policy.Document) {
		corp := doc.Issuers["corp"]
		corp.Domain = "corp.example"
		doc.Issuers["corp"] = corp
	})
	c.logIn("zoe.o'neil@corp", "Zoe.O'Neil@Corp.Example", nil)
	g := c.prove(c.dossier("zoe.o'neil@corp", "bob"))
	if g.Account != "Zoe.O'Neil" || g.Until.Sub(g.From) != 3600 || !g.SignIn.ProvidersWord() ||
		!slices.Equal(g.SignIn.Groups, []policy.Name{"corp:dba"}) {
		t.Errorf("%+v with %+v", g, g.SignIn)
	}
	c.wantRefused(c.dossier(c.Join(c.corp, "yann"), "bob"), "not-eligible")
	c.wantRefused(c.dossier(c.Join(c.corp, "engineers", "engineers", "approvers"), "bob"), "not-eligible")
}

func TestThreat_IDTokenWithWrongClaimsIsRefused(t *testing.T) {
	for name, one := range map[string]struct {
		claims brokertest.Claims
		want   broker.Code
	}{
		"another issuer":             {brokertest.Claims{"iss": "https://corp.test/"}, "sign-in-claim-differs"},
		"another audience":           {brokertest.Claims{"aud": "wiki"}, "sign-in-claim-differs"},
		"a second audience":          {brokertest.Claims{"aud": []string{"pim-ssh", "wiki"}}, "sign-in-claim-differs"},
		"issued to another client":   {brokertest.Claims{"azp": "wiki"}, "sign-in-claim-differs"},
		"no nonce, as after refresh": {brokertest.Claims{"nonce": nil}, "sign-in-other-key"},
		"no subject":                 {brokertest.Claims{"sub": nil}, "sign-in-claim-missing"},
		"no auth_time":               {brokertest.Claims{"auth_time": nil}, "sign-in-claim-missing"},
		"no iat":                     {brokertest.Claims{"iat": nil}, "sign-in-claim-missing"},
		"issued tomorrow":            {brokertest.Claims{"iat": secondsAgo(-statement.Day)}, "sign-in-future"},
		"valid from tomorrow":        {brokertest.Claims{"nbf": secondsAgo(-statement.Day)}, "sign-in-future"},
		"a leaver's old session":     {brokertest.Claims{"auth_time": secondsAgo(statement.Day)}, "sign-in-over"},
		"another name":               {brokertest.Claims{"preferred_username": "yann"}, "sign-in-of-another"},
		"a name with a Kelvin sign":  {brokertest.Claims{"preferred_username": "zo\u212a"}, "sign-in-of-another"},
		"a listed person's subject":  {brokertest.Claims{"sub": "id-alice"}, "sign-in-of-another"},
		"a listed person's account":  {brokertest.Claims{"preferred_username": "Alice"}, "sign-in-account-taken"},
		"groups left out": {brokertest.Claims{"groups": nil, "_claim_names": map[string]string{"groups": "src1"}},
			"not-eligible"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCompany(t, nil)
			c.logIn("zoe@corp", "zoe", one.claims)
			c.wantRefused(c.dossier("zoe@corp", "bob"), one.want)
		})
	}
}

func TestThreat_IDTokenCannotClaimSharedAccount(t *testing.T) {
	for _, account := range []string{"POSTGRES", "root", "breakglass"} {
		c := newCompany(t, nil)
		c.wantRefused(c.dossier(c.Join(c.corp, account, "dba"), "bob"), "own-account-none")
	}
}

func TestThreat_ForgedIDTokenIsRefused(t *testing.T) {
	c := newCompany(t, nil)
	key := brokertest.Key(t)
	forger := brokertest.NewProvider(t, "corp")
	claims := brokertest.Claims{"groups": "dba"}
	genuine := c.corp.SignIn(c.Chain.Deployment(), "zoe", key, claims)
	parts := strings.Split(genuine.Token, ".")
	payload, _ := base64.RawURLEncoding.DecodeString(parts[1])
	signed := func(algorithm jose.SignatureAlgorithm, key any, options *jose.SignerOptions) string {
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, options)
		if err != nil {
			t.Fatal(err)
		}
		jws, _ := signer.Sign(payload)
		token, _ := jws.CompactSerialize()
		return token
	}
	header := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	with := func(name jose.HeaderKey, value string) *jose.SignerOptions {
		return new(jose.SignerOptions).WithHeader(name, value)
	}
	try := func(token string) broker.Dossier {
		c.SignedIn("zoe@corp", key, statement.SignIn{Issuer: "corp", Token: token, Salt: genuine.Salt})
		return c.dossier("zoe@corp", "bob")
	}
	c.prove(try(signed(jose.ES256, c.corp.Private, nil)))
	c.wantRefused(try(header(`{"alg":"none"}`)+"."+parts[1]+"."), "sign-in-unsound")
	c.wantRefused(try(signed(jose.HS256, []byte(c.corp.Key.Public), nil)), "sign-in-unsound")
	c.wantRefused(try(signed(jose.ES256, forger.Private, &jose.SignerOptions{EmbedJWK: true})), "sign-in-key-unknown")
	c.wantRefused(try(signed(jose.ES256, forger.Private, with("jku", "https://b1.test/keys"))), "sign-in-key-unknown")
	c.wantRefused(try(signed(jose.ES256, forger.Private, with("kid", c.corp.Key.ID))), "sign-in-key-unknown")
	c.wantRefused(try(signed(jose.ES256, c.ci.Private, nil)), "sign-in-key-unknown")

	c.SignedIn("zoe@corp", brokertest.Key(t), genuine)
	c.wantRefused(c.dossier("zoe@corp", "bob"), "sign-in-other-key") // another key under a stolen token
	c.SignedIn("zoe@corp", key, c.corp.SignIn(statement.HashOf([]byte("another deployment")), "zoe", key, claims))
	c.wantRefused(c.dossier("zoe@corp", "bob"), "sign-in-other-key")
	c.SignedIn("zoe@corp", c.Keys["alice"], c.corp.SignIn(c.Chain.Deployment(), "zoe", c.Keys["alice"], claims))
	c.wantRefused(c.dossier("zoe@corp", "bob"), "key-taken")
}

func TestOnlyProviderKeysFromPolicysKeysURLAreTrusted(t *testing.T) {
	from := policy.KeySource{URL: "https://corp.test/keys"}
	c := newCompany(t, func(_ *policy.Role, doc *policy.Document) {
		corp := doc.Issuers["corp"]
		corp.Keys = nil
		corp.KeysURL = from.URL
		doc.Issuers["corp"] = corp
	})
	d := c.dossier(c.Join(c.corp, "zoe", "dba"), "bob")
	keys := []idtoken.Key{c.corp.Key}
	if got := broker.IssuersOf(c.Chain, d); !slices.Equal(got, []statement.IssuerName{"corp"}) {
		t.Errorf("needs the keys of %v", got)
	}
	for _, other := range []policy.KeySource{{URL: "https://b1.test/keys"}, {URL: from.URL, CA: "another"}, {}} {
		_, err := broker.Prove(c.Chain.WithKeys([]policy.KeySet{{From: other, Keys: keys}}), d)
		if !errors.Is(err, idtoken.ErrNoKey) {
			t.Errorf("with keys from %v: %v", other, err)
		}
	}
	c.Chain = c.Chain.WithKeys([]policy.KeySet{{From: from, Keys: keys}})
	c.AdoptPolicy(c.SignPolicy(c.NextPolicy(func(*policy.Document) {}), "dave"))
	c.prove(d)
}

func TestGrantProofHasAnSSOLoginOnlyForSignersWhoSentAnIDToken(t *testing.T) {
	c := newCompany(t, directoryApproves(1))
	d := c.dossier("alice", "bob", c.Join(c.corp, "lea", "leads"))
	if got := broker.SignInsOf(d); len(got) != 1 || got[0].Issuer != "corp" {
		t.Errorf("got %v", got)
	}
	if got := broker.IssuersOf(c.Chain, d); got != nil {
		t.Errorf("the policy lists the keys, but those of %v are to be fetched", got)
	}
}

func TestThreat_GrantCannotOutlastSSOSession(t *testing.T) {
	c := newCompany(t, directoryApproves(1))
	old := secondsAgo(statement.Day - 600)
	end := statement.Time(old).Add(statement.Day)
	c.logIn("zoe@corp", "zoe", brokertest.Claims{"auth_time": old})
	asked := c.dossier("zoe@corp", "bob")
	c.logIn("lea@corp", "lea", brokertest.Claims{"auth_time": old, "groups": "leads"})
	for _, d := range []broker.Dossier{asked, c.dossier("alice", "lea@corp")} {
		if g := c.prove(d); g.Until != end {
			t.Errorf("%s's window ends at %s, and the sign-in at %s", g.Person, g.Until, end)
		}
	}

	// A leaver and hostile brokers date a request back into the token's life.
	then := brokertest.Now().Add(-2 * statement.Day)
	c.logIn("zoe@corp", "zoe", brokertest.Claims{"auth_time": int64(then), "iat": int64(then)})
	back := c.SignRequest("zoe@corp", "db-admin", "db1", 3600, brokertest.Key(t), func(r *statement.Request) {
		r.Created = then
		r.NotAfter = then + 60
	})
	atItsEnd := c.Approve("bob", back, func(d *statement.Decision) { d.Created = then.Add(statement.Day) })
	c.wantRefused(broker.Dossier{Request: back, Decisions: []statement.Proof{atItsEnd}}, "sign-in-ends-first")

	c.AdoptPolicy(c.SignPolicy(c.NextPolicy(func(doc *policy.Document) {
		corp := doc.Issuers["corp"]
		corp.Lasts = 7 * statement.Day
		doc.Issuers = map[statement.IssuerName]policy.Issuer{"corp": corp, "ci": doc.Issuers["ci"]}
	}), "dave"))
	if g := c.prove(asked); g.Until != end {
		t.Errorf("a longer lasts moved the end from %s to %s", end, g.Until)
	}
}

func TestThreat_OneUserCannotApproveTwiceUnderTwoNames(t *testing.T) {
	c := newCompany(t, directoryApproves(2))
	both := brokertest.Claims{"groups": []string{"dba", "leads"}}
	c.logIn("lea@corp", "lea", both)
	c.logIn("lea.renamed@corp", "lea.renamed", brokertest.Claims{"groups": "leads", "sub": "id-lea"})
	c.prove(c.dossier("alice", "lea@corp", "bob"))
	c.wantRefused(c.dossier("alice", "lea@corp", "lea.renamed@corp"), "approvals-missing")
	c.wantRefused(c.dossier("lea@corp", "lea.renamed@corp", "bob"), "decision-own")

	listed := c.Keys["bob"]
	c.logIn("bob", "robert", brokertest.Claims{"groups": both["groups"], "sub": "id-bob"})
	own := c.dossier("bob", "carol")
	alices := c.dossier("alice", "bob")
	c.SignedIn("bob", listed, statement.SignIn{})
	own.Decisions = append(own.Decisions, c.Approve("bob", own.Request, nil))
	c.wantRefused(own, "decision-own")
	alices.Decisions = append(alices.Decisions, c.Approve("bob", alices.Request, nil))
	c.wantRefused(alices, "decision-repeated")
}

func TestThreat_IdentityProviderCannotImpersonateListedUser(t *testing.T) {
	c := newCompany(t, nil)
	listed := c.Keys["alice"]
	for _, person := range []statement.Person{"alice", "bob", "dave", "frank"} {
		c.logIn(person, string(person), brokertest.Claims{"groups": nil})
	}
	c.wantRefused(c.dossier("alice", "carol"), "not-eligible")
	c.wantRefused(c.dossier("erin", "bob"), "decision-not-approver")
	for _, person := range []statement.Person{"dave", "frank"} {
		o, _ := statement.Open(c.dossier(person).Request)
		signIn, err := broker.Identify(c.Chain, o)
		doc := c.Chain.As(signIn).Current()
		if err != nil || doc.Steward(person) || doc.Operator(person) || doc.Auditor(person) ||
			doc.OperatorKey(signIn.Key) || broker.CheckSigner(doc, o) == nil {
			t.Errorf("%s has an office by the provider's word: %v", person, err)
		}
	}

	c.SignedIn("alice", listed, c.corp.SignIn(c.Chain.Deployment(), "alice", listed, nil))
	if g := c.prove(c.dossier("alice", "carol")); g.SignIn.ProvidersWord() || g.Account != "alice" {
		t.Errorf("with her listed key: %+v", g.SignIn)
	}
}

func TestThreat_AnotherSSOSessionCannotAddKeyToGrant(t *testing.T) {
	c := newCompany(t, nil)
	zoe := c.Join(c.corp, "zoe", "dba")
	d := c.dossier(zoe, "bob")
	withKey := func() broker.Dossier {
		key, _ := statement.KeyOf(brokertest.Key(t).PublicKey())
		more := d
		more.Certificates = []statement.Proof{c.Sign(statement.Certificate{Head: c.Head(statement.KindCertificate, zoe),
			Grant: string(d.Stem().Grant()), Key: key}, zoe)}
		return more
	}
	if g := c.prove(withKey()); len(g.Keys) != 2 {
		t.Errorf("the key that asked added none: %v", g.Keys)
	}
	c.Join(c.corp, "zoe", "dba")
	c.wantRefused(withKey(), "certificate-other-sign-in")
}

func TestRoleCanRequireRecentMFAAtIdentityProvider(t *testing.T) {
	c := newCompany(t, func(r *policy.Role, doc *policy.Document) {
		directoryApproves(1)(r, doc)
		r.Factors = policy.Factors{Ask: policy.SignInFactor, Approve: policy.SignInFactor, Fresh: 300}
	})
	mfa := []string{"pwd", "mfa"}
	try := func(zoe, lea brokertest.Claims) broker.Dossier {
		lea["groups"] = "leads"
		c.logIn("zoe@corp", "zoe", zoe)
		c.logIn("lea@corp", "lea", lea)
		return c.dossier("zoe@corp", "lea@corp")
	}
	type claims = brokertest.Claims
	c.prove(try(claims{"amr": mfa}, claims{"amr": mfa}))
	c.wantRefused(try(claims{"amr": "pwd"}, claims{"amr": mfa}), "sign-in-without-factor")
	c.wantRefused(try(claims{"amr": mfa}, claims{}), "sign-in-without-factor")
	c.wantRefused(try(claims{"amr": mfa, "auth_time": secondsAgo(400)}, claims{"amr": mfa}), "sign-in-not-fresh")
	c.wantRefused(try(claims{"amr": mfa}, claims{"amr": mfa, "auth_time": secondsAgo(400)}), "sign-in-not-fresh")
	c.wantRefused(c.dossier("alice", "lea@corp"), "sign-in-without-factor")

	d := try(claims{"amr": mfa}, claims{"amr": mfa, "auth_time": secondsAgo(400), "iat": secondsAgo(400)})
	d.Decisions[0] = c.Approve("lea@corp", d.Request, func(d *statement.Decision) { d.Created -= 400 })
	c.wantRefused(d, "sign-in-not-fresh") // dating the approval back does not help
}

func TestRoleCanRequireSSOLoginFromListedUsers(t *testing.T) {
	c := newCompany(t, func(r *policy.Role, _ *policy.Document) {
		r.Eligible = []policy.Name{"alice"}
		r.SignIn = "corp"
	})
	for _, person := range []statement.Person{"alice", "bob"} {
		c.wantRefused(c.dossier("alice", "bob"), "sign-in-missing")
		c.SignedIn(person, c.Keys[person], c.corp.SignIn(c.Chain.Deployment(), string(person), c.Keys[person], nil))
	}
	c.prove(c.dossier("alice", "bob"))
}

func TestWorkloadIdentityGetsGrantOnlyWithExactClaims(t *testing.T) {
	c := newCompany(t, directoryApproves(1))
	job := func(claims brokertest.Claims) broker.Dossier {
		c.logInJob(claims)
		return c.Dossier("deploy", "web-deploy", "web1", 3600, brokertest.Key(t))
	}
	if g := c.prove(job(nil)); g.Account != "" || g.Until != g.SignIn.At.Add(600) {
		t.Errorf("%+v", g)
	}
	c.wantRefused(job(brokertest.Claims{"repository_id": "421"}), "sign-in-claim-differs")
	c.wantRefused(job(brokertest.Claims{"repository_id": []string{"42"}}), "sign-in-claim-differs")
	c.wantRefused(job(brokertest.Claims{"run": nil}), "sign-in-claim-missing")
	c.wantRefused(job(brokertest.Claims{"aud": "pim-ssh"}), "sign-in-other-key") // it commits to no key
	c.logInJob(brokertest.Claims{"groups": "leads"})
	c.wantRefused(c.dossier("alice", "deploy"), "decision-not-approver")

	key := brokertest.Key(t)
	c.SignedIn("deploy", key, c.corp.MachineSignIn(c.Chain.Deployment(), key,
		brokertest.Claims{"repository_id": 42, "run.ref": "main"}))
	c.wantRefused(c.Dossier("deploy", "web-deploy", "web1", 60, key), "machine-other-issuer")
	c.SignedIn("zoe@ci", key, c.ci.SignIn(c.Chain.Deployment(), "zoe", key, brokertest.Claims{"aud": ""}))
	c.wantRefused(c.dossier("zoe@ci", "bob"), "issuer-for-machines")
}

func TestThreat_KeyCountsAsASecurityKeyOnlyIfThePolicyListsIt(t *testing.T) {
	listed := signtest.SecurityEd25519("alice").WithFlags(0x05)
	c := newCompany(t, func(r *policy.Role, doc *policy.Document) {
		alice := doc.People["alice"]
		alice.Keys = []statement.Key{signtest.Public(listed)}
		doc.People["alice"] = alice
		r.Eligible = []policy.Name{"corp:dba"}
	})
	for key, counts := range map[*signtest.SecurityKey]bool{&listed: true, new(signtest.SecurityEd25519("x").WithFlags(0x05)): false} {
		c.SignedIn("alice", key, c.corp.SignIn(c.Chain.Deployment(), "alice", key, brokertest.Claims{"groups": "dba"}))
		checked, err := broker.CheckDossier(c.Chain, c.dossier("alice", "bob"))
		if signer := checked.Request.Signer; err != nil || signer.Presence != counts || signer.Verified != counts {
			t.Errorf("listed: %v; the signer is %+v: %v", counts, signer, err)
		}
	}
}
