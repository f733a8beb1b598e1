package summary_test

import (
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// mfaStory is a deployment in which alice and bob each have a plain key, a security key, a passkey and an SSO login.
type mfaStory struct {
	*brokertest.Deployment
	provider *brokertest.Provider
	log      *brokertest.Log
}

func newMFAStory(t *testing.T, required policy.Factors) mfaStory {
	s := mfaStory{provider: brokertest.NewProvider(t, "corp")}
	s.Deployment = brokertest.New(t, func(doc *policy.Document) {
		s.provider.AddTo(doc)
		brokertest.AddSecurityKeys(doc, "alice", "bob")
		brokertest.AddPasskeys(doc, "alice", "bob")
		role := doc.Roles["db-admin"]
		role.Factors = required
		if required.Approve != policy.SignInFactor {
			role.Passkeys = 1
		}
		doc.Roles["db-admin"] = role
	})
	s.log = s.NewLog(brokertest.Now())
	return s
}

func (s mfaStory) logIn(user statement.Person, key ssh.Signer, method string) {
	s.SignedIn(user, key, s.provider.SignIn(s.Chain.Deployment(), string(user), key, brokertest.Claims{"amr": []string{method}}))
}

// file logs a request from alice and an approval from bob.
func (s mfaStory) file(code *broker.CodeCheck) broker.Dossier {
	d := s.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(s.T), "bob")
	id := broker.StemOf(d.Request.Hash()).Request()
	checks := broker.ProposerChecks{Code: code}
	s.log.Add(&event.RequestFiled{Request: id, Person: "alice", Role: "db-admin", Checks: checks, Proof: d.Request},
		&event.DecisionFiled{Request: id, Person: "bob", Verdict: statement.Approve, Checks: checks, Proof: d.Decisions[0]})
	return d
}

func (s mfaStory) row() *summary.Access {
	f := summary.NewFollower(s.Chain)
	all := summary.NewAccesses(summary.Question{})
	all.Ungranted = true
	for _, e := range s.log.Events {
		row, _ := f.Row(e)
		all.Add(e, row)
	}
	return all.Answer(f, s.log.Now)[0]
}

func (s mfaStory) wantMFA(want string) {
	s.T.Helper()
	if a := s.row(); a.MFA.String() != want || a.Approvals[0].MFA.String() != want {
		s.T.Errorf("got %q, want %s for both", a.MFALines(), want)
	}
}

// The oracle is broker.Prove, which hosts use to enforce MFA.
func TestMFAIsProvenOnlyIfAHostWouldAcceptIt(t *testing.T) {
	withKey := func(flags byte) func(mfaStory, statement.Person) {
		return func(s mfaStory, user statement.Person) { s.Keys[user] = brokertest.SecurityKey(user).WithFlags(flags) }
	}
	for name, c := range map[string]struct {
		prepare func(s mfaStory, user statement.Person)
		want    string
	}{
		"a plain key":                    {func(mfaStory, statement.Person) {}, "none"},
		"a security key with its PIN":    {withKey(signtest.Presence | signtest.Verification), "security key"},
		"a security key without its PIN": {withKey(signtest.Presence), "security key (touch only)"},
		"SSO with MFA":                   {func(s mfaStory, user statement.Person) { s.logIn(user, s.Keys[user], "mfa") }, "SSO MFA"},
		"SSO with a password":            {func(s mfaStory, user statement.Person) { s.logIn(user, s.Keys[user], "pwd") }, "none"},
		"SSO with an unlisted security key": {func(s mfaStory, user statement.Person) {
			s.logIn(user, brokertest.SecurityKey("software of "+user), "pwd")
		}, "none"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, method := range []policy.FactorKind{policy.SecurityKey, policy.SignInFactor} {
				s := newMFAStory(t, policy.Factors{Ask: method, Approve: method})
				c.prepare(s, "alice")
				c.prepare(s, "bob")
				_, refused := broker.Prove(s.Chain, s.file(nil))
				s.wantMFA(c.want)
				if got := s.row().MFA; (got == summary.MFA{Method: method, Proven: true}) != (refused == nil) {
					t.Errorf("the row has %+v, but a host that requires %s says: %v", got, method, refused)
				}
			}
		})
	}
}

func TestASyncedPasskeyIsNotShownAsASecurityKey(t *testing.T) {
	for want, flags := range map[string]byte{"passkey": 0, "none": signtest.Synced} {
		s := newMFAStory(t, policy.Factors{})
		key := brokertest.Passkey("bob")
		key.Flags |= flags
		d := s.file(nil)
		s.log.Events[2].(*event.DecisionFiled).Proof = s.ApproveBy("bob", key, d.Request)
		if got := s.row().Approvals[0].MFA.String(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTOTPIsNeverShownAsProven(t *testing.T) {
	const totp = "TOTP (checked only by brokers)"
	required := policy.Factors{Ask: policy.TOTP, Approve: policy.TOTP}
	for name, c := range map[string]struct {
		required policy.Factors
		code     *broker.CodeCheck
		want     string
	}{
		"a right code":                 {required, &broker.CodeCheck{Right: true}, totp},
		"a wrong code":                 {required, &broker.CodeCheck{}, "none"},
		"no code":                      {required, nil, "none"},
		"an earlier code is enough":    {policy.Factors{Ask: policy.TOTP, Approve: policy.TOTP, Fresh: 600}, nil, totp},
		"a recovery code is not asked": {policy.Factors{}, &broker.CodeCheck{Right: true, Recovery: 1}, "none"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newMFAStory(t, c.required)
			s.file(c.code)
			s.wantMFA(c.want)
		})
	}
}

func TestBrokersCannotFakeMFAWithForgedOrOutdatedPolicy(t *testing.T) {
	t.Run("a revision that no steward signed", func(t *testing.T) {
		s := newMFAStory(t, policy.Factors{})
		forged := s.NextPolicy(func(doc *policy.Document) { doc.Issuers["corp"].SecondFactor["amr"] = []string{"pwd"} })
		s.log.Add(&event.PolicyAdopted{Revision: 2, Proof: s.SignPolicy(forged, "mallory")})
		s.logIn("alice", brokertest.Key(t), "pwd")
		s.logIn("bob", brokertest.Key(t), "pwd")
		s.file(nil)
		s.wantMFA("none")
	})

	t.Run("a revision from before the stewards removed the key", func(t *testing.T) {
		s := newMFAStory(t, policy.Factors{})
		s.AdoptPolicy(s.SignPolicy(s.NextPolicy(func(doc *policy.Document) {
			for _, user := range []statement.Person{"alice", "bob"} {
				entry := doc.People[user]
				entry.Keys = []statement.Key{signtest.Public(s.Keys[user])}
				doc.People[user] = entry
			}
		}), "dave"))
		s.logIn("alice", brokertest.SecurityKey("alice"), "pwd")
		s.logIn("bob", brokertest.SecurityKey("bob"), "pwd")
		s.file(nil) // the log lacks the new revision
		s.wantMFA("none")
	})
}
