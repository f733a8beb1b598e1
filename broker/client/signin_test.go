package client

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api/issuer"
	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// directory is a deployment with the identity provider corp. Its group dba may request db-admin, and its group leads
// approves.
type directory struct {
	*brokertest.Deployment
	t        *testing.T
	corp     *issuertest.Provider
	later    time.Duration // how far the clients' clock is ahead
	warnings []string
}

func newDirectory(t *testing.T, edit func(*policy.Role)) *directory {
	t.Helper()
	d := &directory{t: t, corp: issuertest.New(t)}
	d.Deployment = brokertest.New(t, func(doc *policy.Document) {
		brokertest.NewProvider(t, "corp").AddTo(doc)
		entry := d.corp.Issuer()
		entry.Lasts = 3 * statement.Day
		doc.Issuers["corp"] = entry
		role := doc.Roles["db-admin"]
		role.Eligible = []policy.Name{"corp:dba", "engineers"}
		role.Approvals.From = []policy.Name{"approvers", "corp:leads"}
		role.Trusts = []statement.IssuerName{"corp"}
		role.Longest = 2 * statement.Day
		if edit != nil {
			edit(&role)
		}
		doc.Roles["db-admin"] = role
	})
	return d
}

// config returns the client configuration of a listed user. If listed is empty, it is that of an unlisted user with a
// new key.
func (d *directory) config(listed statement.Person) Config {
	config := Config{Dir: d.t.TempDir(), Person: listed, Signer: d.Keys[listed],
		Now:  func() time.Time { return time.Now().Add(d.later) },
		Warn: func(format string, args ...any) { d.warnings = append(d.warnings, fmt.Sprintf(format, args...)) }}
	if listed == "" {
		config.Signer = brokertest.Key(d.t)
	}
	return config
}

func (d *directory) join(listed statement.Person) *Client {
	d.t.Helper()
	c := joinWith(d.t, d.Deployment, d.config(listed))
	d.must(c.Pin())
	return c
}

// reopen opens a new client on c's directory, as the user's next command would.
func (d *directory) reopen(c *Client) *Client {
	d.t.Helper()
	c, err := Open(c.config)
	d.must(err)
	return c
}

func (d *directory) token(name string, key ssh.Signer, more issuertest.Claims) SignIn {
	d.t.Helper()
	public, err := statement.KeyOf(key.PublicKey())
	d.must(err)
	salt := brokertest.Nonce()
	now := time.Now().Unix()
	claims := issuertest.Claims{"iss": d.corp.URL, "aud": issuertest.Client, "sub": "id-" + name, "preferred_username": name,
		"iat": now, "auth_time": now, "nonce": statement.Commitment(d.Chain.Deployment(), public, salt)}
	for claim, value := range more {
		claims[claim] = value
	}
	return SignIn{SignIn: statement.SignIn{Issuer: "corp", Token: d.corp.Sign(d.t, claims), Salt: salt}, Key: public}
}

func (d *directory) logIn(c *Client, name string, more issuertest.Claims) *Client {
	d.t.Helper()
	_, err := c.UseSignIn(d.t.Context(), d.token(name, c.config.Signer, more))
	d.must(errors.Join(err, c.SaveSignIn()))
	return c
}

// member logs an SSO user of a group in, so that the deployment can sign messages as that user.
func (d *directory) member(name, group string) statement.Person {
	key := brokertest.Key(d.t)
	person := statement.Person(name + "@corp")
	d.SignedIn(person, key, d.token(name, key, in(group)).SignIn)
	return person
}

func (d *directory) requestBy(person statement.Person) broker.Dossier {
	return broker.Dossier{Request: d.SignRequest(person, "db-admin", "db1", 2*statement.Day, brokertest.Key(d.t),
		func(r *statement.Request) { r.Expires = r.Created.Add(2 * statement.Day) })}
}

func (d *directory) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func in(groups ...string) issuertest.Claims { return issuertest.Claims{"groups": groups} }

func TestSavedSSOSessionDeterminesWhichUserTheClientActsAs(t *testing.T) {
	d := newDirectory(t, nil)
	c := d.join("")
	if err := c.CheckCanSign(); !errors.As(err, new(*SignInError)) {
		t.Errorf("before the sign-in: %v", err)
	}
	claims := in("dba")
	claims["preferred_username"] = "Zoe.M"
	c = d.reopen(d.logIn(c, "zoe", claims))
	if c.Person() != "zoe.m@corp" || !c.Policy().Eligible(c.Person(), "db-admin") || c.SignsByListedKey() {
		t.Errorf("the client is %s, by %+v", c.Person(), c.SignedIn())
	}
	if info, err := os.Stat(filepath.Join(c.config.Dir, signInFile)); err != nil || info.Mode() != 0o600 {
		t.Errorf("the file is %v: %v", info, err)
	}
	reader, err := c.Reader(t.Context())
	d.must(err)
	opened, err := statement.Open(*reader.Session)
	d.must(err)
	if s, err := broker.Identify(c.Chain(), opened); err != nil || s.Person != c.Person() {
		t.Errorf("the session is that of %+v: %v", s, err)
	}
	head, err := c.Head(statement.KindRenewal, FilingLife)
	d.must(err)
	_, err = c.Sign(t.Context(), statement.Renewal{Head: head, Role: "db-admin", Until: head.NotAfter, Reason: "x"}, NoTouch)
	if err == nil || !strings.Contains(err.Error(), "requires a key that the policy lists") {
		t.Errorf("a renewal: %v", err)
	}
	d.must(c.ForgetSignIn())
	c = d.reopen(c)
	if c.Person() != "" {
		t.Errorf("after ForgetSignIn the client is %s", c.Person())
	}
}

func TestClientRefusesMismatchedExpiredOrUnverifiableSSOToken(t *testing.T) {
	d := newDirectory(t, nil)
	withdrawn := d.token("alice", d.Keys["alice"], nil)
	d.corp.Rotate(t)
	d.corp.Withdraw()
	otherKey := d.token("alice", d.Keys["alice"], nil)
	otherKey.Key = d.token("alice", brokertest.Key(t), nil).Key
	for want, s := range map[string]SignIn{
		"has joined as alice, but the SSO token belongs to zoe@corp": d.token("zoe", brokertest.Key(t), nil),
		"does not list the key that signed the token":                withdrawn,
		"was not issued for key":                                     otherKey,
		"the SSO session of alice expired":                           d.token("alice", d.Keys["alice"], issuertest.Claims{"auth_time": 1e9}),
		"has no token":                                               {},
	} {
		c := d.join("alice")
		if _, err := c.UseSignIn(t.Context(), s); err == nil || !strings.Contains(err.Error(), want) || c.SignedIn() != nil {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestDamagedSSOSessionFileLeavesListedKeyWorking(t *testing.T) {
	d := newDirectory(t, nil)
	c := d.join("alice")
	d.must(c.write(signInFile, []byte("{")))
	if err := d.reopen(c).CheckCanSign(); err != nil || len(d.warnings) != 1 {
		t.Errorf("got %v, and the warnings %q", err, d.warnings)
	}
}

func TestRequestUsesSSOLoginOnlyIfItIsNeeded(t *testing.T) {
	const orTell = "; if you are not prompted for MFA, tell the identity provider's administrator"
	demanded := func(r *policy.Role) { r.SignIn = "corp" }
	factor := func(r *policy.Role) { r.Factors = policy.Factors{Ask: policy.SignInFactor, Fresh: 600} }
	mfa := issuertest.Claims{"groups": "dba", "amr": "mfa"}
	for name, test := range map[string]struct {
		role   func(*policy.Role)
		listed statement.Person
		claims issuertest.Claims // nil: no sign-in
		later  time.Duration
		at     statement.Seconds
		want   string // "token", "none", or the hint
	}{
		"a directory person sends it":            {claims: in("dba"), want: "token"},
		"a name that is enough sends none":       {listed: "alice", claims: in("dba"), want: "none"},
		"and goes on when the sign-in is over":   {listed: "alice", claims: in("dba"), later: 100 * time.Hour, want: "none"},
		"a listed member of the group sends it":  {listed: "frank", claims: in("dba"), want: "token"},
		"a listed person might be a member":      {listed: "frank", want: "pim-ssh login"},
		"the role demands it":                    {role: demanded, listed: "alice", claims: in(), want: "token"},
		"the role demands it, and there is none": {role: demanded, listed: "alice", want: "pim-ssh login"},
		"it is over":                             {claims: in("dba"), later: 100 * time.Hour, want: "pim-ssh login"},
		"it has the second factor":               {role: factor, claims: mfa, want: "token"},
		"it lacks the second factor":             {role: factor, claims: in("dba"), want: "pim-ssh login --fresh" + orTell},
		"it is not fresh":                        {role: factor, claims: mfa, later: time.Hour, want: "pim-ssh login --fresh"},
		"it ends before the window":              {claims: in("dba"), later: 71 * time.Hour, at: 7200, want: "pim-ssh login --fresh"},
		"a new one would end before it, as well": {claims: in("dba"), at: 4 * statement.Day, want: "try again closer to that time"},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDirectory(t, test.role)
			c := d.join(test.listed)
			if test.claims != nil {
				d.logIn(c, cmp.Or(string(test.listed), "zoe"), test.claims)
			}
			d.later = test.later
			body, err := c.NewRequest("db-admin", "db1")
			d.must(err)
			if test.at != 0 {
				body.At = c.Clock().Add(test.at)
			}
			if got := outcome(c.SignInToAsk(body)); got != test.want {
				t.Errorf("got %s, want %s", got, test.want)
			}
		})
	}
}

func outcome(s *policy.SignIn, err error) string {
	var refused *broker.Error
	switch {
	case errors.As(err, &refused):
		return refused.Hint
	case s != nil:
		return "token"
	}
	return "none"
}

func TestApproverSendsSSOTokenOnlyIfQuorumNeedsTheirSSOGroup(t *testing.T) {
	d := newDirectory(t, func(r *policy.Role) {
		r.Approvals.From = []policy.Name{"approvers"}
		r.And = []policy.Part{{Count: 1, From: []policy.Name{"corp:leads"}}}
	})
	bob := d.logIn(d.join("bob"), "bob", in("leads"))
	dossier := d.requestBy("alice")
	for _, want := range []string{"none", "token"} {
		r, err := bob.VerifyDossier(dossier)
		d.must(err)
		if got := outcome(bob.SignInToDecide(r, statement.Approve)); got != want {
			t.Errorf("with %d approvals: got %s, want %s", len(r.Decisions), got, want)
		}
		if got := outcome(bob.SignInToDecide(r, statement.Deny)); got != "none" {
			t.Errorf("a denial: got %s", got)
		}
		dossier.Decisions = append(dossier.Decisions, d.Approve("carol", dossier.Request, nil))
	}
}

func TestRequestBelongsToSSOUserWithSameSubjectNotSameName(t *testing.T) {
	d := newDirectory(t, nil)
	dossier := d.requestBy(d.member("zoe", "dba"))
	for subject, want := range map[string]bool{"id-zoe": true, "id-of-the-next-zoe": false} {
		c := d.logIn(d.join(""), "zoe", issuertest.Claims{"sub": subject})
		r, err := c.VerifyDossier(dossier)
		d.must(err)
		if c.Owns(r) != want || c.CanCertify(r) {
			t.Errorf("%s with another key: Owns is %t, CanCertify %t", subject, c.Owns(r), c.CanCertify(r))
		}
	}
}

func TestSSOApprovalBecomesInvalidWhenStewardsRemoveProviderKey(t *testing.T) {
	d := newDirectory(t, func(r *policy.Role) { r.Approvals.Count = 2 })
	listKeys := func(doc *policy.Document) {
		keys, err := issuer.ParseKeySet(d.corp.KeySet())
		d.must(err)
		entry := doc.Issuers["corp"]
		entry.KeysURL = ""
		entry.Keys = keys
		doc.Issuers["corp"] = entry
	}
	d.AdoptPolicy(d.SignPolicy(d.NextPolicy(listKeys), d.Chain.Current().Stewards.People...))
	dossier := d.requestBy("alice")
	dossier.Decisions = append(dossier.Decisions, d.Approve(d.member("lea", "leads"), dossier.Request, nil))
	for _, want := range []bool{true, false} {
		r, err := d.join("bob").VerifyDossier(dossier)
		d.must(err)
		if r.Decisions[0].Counts != want {
			t.Errorf("Counts is not %t; the request needs %v", want, r.Needs)
		}
		d.corp.Rotate(t)
		d.corp.Withdraw()
		d.AdoptPolicy(d.SignPolicy(d.NextPolicy(listKeys), d.Chain.Current().Stewards.People...))
	}
}

func TestApproverWhoCannotUseSSOIsNotSuggestedIfRoleRequiresIt(t *testing.T) {
	d := newDirectory(t, func(r *policy.Role) { r.Factors.Approve = policy.SignInFactor })
	none := d.NextPolicy(func(doc *policy.Document) { doc.People["bob"].Subjects["corp"] = "" })
	d.AdoptPolicy(d.SignPolicy(none, none.Stewards.People...))
	bob := d.join("bob")
	r, err := bob.VerifyDossier(d.requestBy("alice"))
	d.must(err)
	if from := r.Needs[0].String(); strings.Contains(from, "bob") || !strings.Contains(from, "carol") {
		t.Errorf("it needs %s", from)
	}
	if _, err = bob.SignInToDecide(r, statement.Approve); err == nil || errors.As(err, new(*SignInError)) {
		t.Errorf("bob is told: %v", err)
	}
}
