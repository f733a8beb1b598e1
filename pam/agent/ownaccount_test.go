package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
)

// boundAccounts has real bindings, and can make no account.
type boundAccounts struct{ accounts.Files }

func (boundAccounts) Make(context.Context, policy.Chain, broker.Grant) error {
	return errors.New("no account is made here")
}

func TestGrantOpensOnlyItsHoldersOwnAccount(t *testing.T) {
	corp := brokertest.NewProvider(t, "corp")
	d := brokertest.New(t, func(doc *policy.Document) {
		corp.AddTo(doc)
		issuer, role := doc.Issuers["corp"], doc.Roles["db-admin"]
		issuer.Account = "login"
		role.Eligible, role.OwnAccount = append([]policy.Name{"corp:dba"}, role.Eligible...), policy.OwnAccountOpen
		role.Groups = []policy.UnixGroup{"www"} // so that the agent allows alice's other logins
		doc.Issuers["corp"], doc.Roles["db-admin"] = issuer, role
	})
	m := newMachine(t, d)
	m.Enforce()
	m.WriteFile(m.NameService().Getent, directory, 0o755)
	m.WriteFile(m.Dir+"/passwd", fmt.Sprintf("zoe:x:%d:1::/:/bin/sh\n", hosttest.ZoeUID), 0o644)
	m.WriteFile(fmt.Sprint(m.Dir, "/", hosttest.ZoeUID), `{"account":"zoe","owner":{"issuer":"https://corp.test","subject":"id-zoe"}}`, 0o600)

	certificates := map[string]string{}
	certify := func(name string, dossier broker.Dossier, key ssh.Signer) {
		certificates[name] = "publickey " + string(ssh.MarshalAuthorizedKey(d.Certificate(dossier, key, nil)))
	}
	hold := func(name string, person statement.Person, claims brokertest.Claims) broker.Dossier {
		key, signer := brokertest.Key(t), brokertest.Key(t)
		if claims != nil {
			claims["groups"] = "dba"
			d.SignedIn(person, signer, corp.SignIn(d.Chain.Deployment(), strings.TrimSuffix(string(person), "@corp"), signer, claims))
		}
		dossier := d.Dossier(person, "db-admin", "db1", 600, key, "bob")
		m.StoreDossier(dossier)
		certify(name, dossier, key)
		return dossier
	}
	certify("the brokers", hold("alice", "alice", nil), brokertest.Key(t))
	hold("zoe", "zoe@corp", brokertest.Claims{"login": "Zoe"})
	hold("the next zoe", "zoe@corp", brokertest.Claims{"login": "zoe", "sub": "another"})
	hold("yann", "yann@corp", brokertest.Claims{"login": "a.smith"})

	a := m.startAgent()
	a.config.OwnAccounts = boundAccounts{accounts.Files{Bindings: m.Dir, Noted: m.Dir + "/noted", Passwd: m.Dir + "/passwd"}}
	s := m.serveAgent(a)
	hosttest.WaitFor(t, "the claims are checked, and the grants open", func() bool {
		return strings.Count(m.Log.String(), "account refused") == 2 && len(s.groupGrants("zoe", true))+len(s.groupGrants("alice", true)) == 2
	})
	if got := s.wayToSudoCaller(s.groupGrants("zoe", true)[0].Grant); got != "ssh zoe@db1" {
		t.Errorf("zoe is told: %s", got)
	}
	var logins []*hosttest.Caller
	for _, c := range []struct {
		account, info string
		allow         bool
	}{
		{"alice", certificates["alice"], true},
		{"alice", certificates["alice"] + "keyboard-interactive/pam\n", true},
		{"zoe", certificates["zoe"], true},
		{"alice", certificates["alice"] + certificates["zoe"], false},
		{"erin", certificates["alice"], false},
		{"alice", certificates["zoe"], false},
		{"alice", certificates["the brokers"], false},
		{"alice", "password\n" + certificates["the brokers"], false},
		{"zoe", certificates["the next zoe"], false},
		{"a.smith", certificates["yann"], false},
		{"alice", certificates["yann"], false},
	} {
		sshd := hosttest.NewCaller(t, 0, 0)
		got := sshd.Ask(s.pam, &wire.Open{Service: "sshd", User: c.account, AuthInfo: c.info})
		if got.Allow != c.allow || strings.Contains(sshd.Cgroups(), "pim-g-") != c.allow {
			t.Errorf("%s by %.40q: %+v", c.account, c.info, got)
		}
		if c.allow {
			logins = append(logins, sshd)
		}
	}

	shared := hosttest.NewCaller(t, 0, 0)
	shared.Ask(s.pam, &wire.Open{Service: "sshd", User: "postgres", AuthInfo: certificates["alice"]})
	chain := changeDBAdmin(d, func(r *policy.Role) { r.OwnAccount = policy.OwnAccountNone })
	if err := s.takePolicy(chain.Proofs()[1]); err != nil {
		t.Fatal(err)
	}
	for _, login := range logins {
		hosttest.WaitFor(t, "a revision ends the logins to own accounts", login.IsDead)
	}
	if !strings.Contains(shared.Cgroups(), "pim-g-") {
		t.Error("it ended the login to postgres too")
	}
}
