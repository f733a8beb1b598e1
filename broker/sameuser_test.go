package broker_test

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// The policy has a subject for bob that is not the one in his tokens: he mistyped it or lied, or his account at the
// provider was created again.
func TestUserCannotSelfApproveOrApproveTwiceEvenIfTheirSubjectIsWrong(t *testing.T) {
	for name, c := range map[string]struct {
		signers []string // the requester and two approvers; "sso:" logs in with that name
		granted bool
	}{
		"bob approves bob@corp":              {[]string{"sso:bob", "bob", "carol"}, false},
		"bob approves his mail address":      {[]string{"sso:Bob@corp.example", "bob", "carol"}, false},
		"bob approves his Windows name":      {[]string{`sso:CORP\bob`, "bob", "carol"}, false},
		"bob approves his account's name":    {[]string{"sso:robert.smith", "bob", "carol"}, false},
		"alice@corp approves alice":          {[]string{"alice", "sso:alice", "carol"}, false},
		"bob approves twice":                 {[]string{"alice", "sso:bob", "bob"}, false},
		"others approve bob@corp":            {[]string{"sso:bob", "sso:zoe", "carol"}, true},
		"bob approves somebody else":         {[]string{"sso:bobby", "bob", "carol"}, true},
		"a namesake of an outsider approves": {[]string{"sso:zoe", "sso:alice", "carol"}, true},
	} {
		for _, subject := range []string{"mistyped", ""} {
			corp := brokertest.NewProvider(t, "corp")
			d := brokertest.New(t, func(doc *policy.Document) {
				corp.AddTo(doc)
				issuer := doc.Issuers["corp"]
				role := doc.Roles["db-admin"]
				bob := doc.People["bob"]
				issuer.Account = ""
				role.Sudo = nil
				role.Eligible = []policy.Name{"alice", "corp:dba"}
				role.Trusts = []statement.IssuerName{"corp"}
				role.Approvals.Count = 2
				role.Approvals.From = []policy.Name{"bob", "carol", "corp:dba"}
				bob.Account = "Robert.Smith"
				bob.Subjects["corp"] = subject
				doc.Issuers["corp"] = issuer
				doc.Roles["db-admin"] = role
				doc.People["bob"] = bob
				doc.People["alice"].Subjects["corp"] = ""
			})
			var users []statement.Person
			for _, signer := range c.signers {
				user := statement.Person(signer)
				if name, logsIn := strings.CutPrefix(signer, "sso:"); logsIn {
					user = d.Join(corp, name, "dba")
				}
				users = append(users, user)
			}
			_, err := broker.Prove(d.Chain, d.Dossier(users[0], "db-admin", "db1", 3600, brokertest.Key(t), users[1:]...))
			if (c.granted && err != nil) || (!c.granted && !strings.Contains(fmt.Sprint(err), "may be the same human")) {
				t.Errorf("%s, with the subject %q: %v", name, subject, err)
			}
		}
	}
}

func TestUserNeedsAPersonalAccountOnlyForRolesThatGiveSudoOrGroups(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*policy.Role)
		want broker.Code
	}{
		"a login": {func(r *policy.Role) { r.Sudo = nil }, ""},
		"sudo_from": {func(r *policy.Role) {
			r.Accounts = []statement.Account{"deploy"}
			r.SudoFrom = "deploy"
		}, ""},
		"sudo": {func(*policy.Role) {}, "own-account-none"},
		"a group": {func(r *policy.Role) {
			r.Sudo = nil
			r.Groups = []policy.UnixGroup{"www-data"}
		}, "own-account-none"},
		"own_account": {func(r *policy.Role) {
			r.Sudo = nil
			r.OwnAccount = policy.OwnAccountCreate
		}, "own-account-none"},
	} {
		corp := brokertest.NewProvider(t, "corp")
		d := brokertest.New(t, func(doc *policy.Document) {
			corp.AddTo(doc)
			role := doc.Roles["db-admin"]
			role.Eligible = []policy.Name{"corp:dba"}
			role.Trusts = []statement.IssuerName{"corp"}
			role.Approvals.Count = 1
			role.Approvals.From = []policy.Name{"corp:dba"}
			c.edit(&role)
			doc.Roles["db-admin"] = role
		})
		// The provider's account claim is the name, and no account has a space.
		zoe := d.Join(corp, "Zoë Smith", "dba")
		yann := d.Join(corp, "Yann Ng", "dba")
		_, err := broker.Prove(d.Chain, d.Dossier(zoe, "db-admin", "db1", 3600, brokertest.Key(t), yann))
		if (err == nil) != (c.want == "") || (err != nil && broker.ReasonOf(err).Code != c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
