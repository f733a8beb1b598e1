//go:build root

package ledger

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
)

func TestAccountNamedBySSOTokenGetsNoAccessUntilHostChecksIt(t *testing.T) {
	corp := brokertest.NewProvider(t, "corp")
	d := brokertest.New(t, func(doc *policy.Document) {
		corp.AddTo(doc)
		issuer := doc.Issuers["corp"]
		role := doc.Roles["db-admin"]
		issuer.Account = "login"
		role.Eligible = append([]policy.Name{"corp:dba"}, role.Eligible...)
		role.Groups = []policy.UnixGroup{"www"}
		doc.Issuers["corp"] = issuer
		doc.Roles["db-admin"] = role
		role.OwnAccount = policy.OwnAccountCreate
		doc.Roles["create"] = role
	})
	key := brokertest.Key(t)
	claims := brokertest.Claims{"groups": "dba", "login": "Zoe"}
	d.SignedIn("zoe@corp", key, corp.SignIn(d.Chain.Deployment(), "zoe", key, claims))
	l := openLedger(hosttest.NewMachine(t, d))
	give := func(p statement.Person, role statement.RoleName) broker.Stem {
		dossier := d.Dossier(p, role, "db1", 600, d.Keys[p], "bob")
		l.handleFrames(t, nil, watch.Frame{Dossier: &dossier})
		return dossier.Stem()
	}
	wantAccount := func(stem broker.Stem, want statement.Account) {
		t.Helper()
		if g, err := l.Proved(stem); err != nil || g.Account != want || (g.Sudo != nil) != (want != "") ||
			(g.Groups != nil) != (want != "") {
			t.Errorf("%+v, %v; want the account %q", g, err, want)
		}
	}
	listed := give("alice", "db-admin")
	toMake := give("alice", "create")
	claimed := give("zoe@corp", "db-admin")
	l.SetAccount("unknown", "Zoe", "zoe")
	l.SetAccount(listed, "alice", "zoe")
	l.SetAccount(claimed, "yann", "yann")
	wantAccount(listed, "alice")
	wantAccount(toMake, "")
	wantAccount(claimed, "")

	l.SetAccount(claimed, "Zoe", "zoe")
	l.handleFrames(t, nil, watch.Frame{Policy: &hosttest.NextRevision(d, replaceBroker).Proofs()[1]})
	if err := l.Reload(); err != nil {
		t.Fatal(err)
	}
	wantAccount(claimed, "zoe")
	if err := l.EndExpired(toMake); err != nil || len(l.Claims()) != 1 {
		t.Errorf("the claims are %+v (%v)", l.Claims(), err)
	}
	l.agentDir.DropDossier(claimed)
	if err := l.Reload(); err != nil || len(l.Claims()) != 0 {
		t.Errorf("a grant without a proof still has a claim (%v)", err)
	}
}

func TestSSOAccountCheckIsNotReusedForDifferentAccountName(t *testing.T) {
	checked := Grant{Grant: broker.Grant{Account: "zoe"}, Claim: &broker.Grant{Account: "Zoe"}, IsClaimChecked: true}
	if g := (Grant{Claim: &broker.Grant{Account: "yann"}}).withAccountOf(checked); g.IsClaimChecked || g.Account != "" {
		t.Errorf("%+v", g)
	}
}

func TestWorkloadIdentityGrantHasNoPersonalAccount(t *testing.T) {
	if g := (Grant{Grant: broker.Grant{Person: "ci"}}).withoutClaimedAccount(&policy.Document{}); g.Claim != nil {
		t.Errorf("%+v", g.Claim)
	}
}
