//go:build root

package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

// boundAccounts reads real files that bind accounts to users, but cannot create accounts.
type boundAccounts struct{ accounts.Files }

func (boundAccounts) Make(context.Context, accounts.Order) error {
	return errors.New("no account is made here")
}

func TestGrantForAPersonalAccountAllowsLoginOnlyToItsHoldersAccount(t *testing.T) {
	corp := brokertest.NewProvider(t, "corp")
	d := brokertest.New(t, func(doc *policy.Document) {
		corp.AddTo(doc)
		issuer := doc.Issuers["corp"]
		role := doc.Roles["db-admin"]
		issuer.Account = "login"
		role.Eligible = append([]policy.Name{"corp:dba"}, role.Eligible...)
		role.OwnAccount = policy.OwnAccountOpen
		role.Groups = []policy.UnixGroup{"www"} // so that the agent allows alice's other logins
		doc.Issuers["corp"] = issuer
		doc.Roles["db-admin"] = role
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
		key := brokertest.Key(t)
		signer := brokertest.Key(t)
		if claims != nil {
			claims["groups"] = "dba"
			d.SignedIn(person, signer, corp.SignIn(d.Chain.Deployment(), strings.TrimSuffix(string(person), "@corp"), signer, claims))
		}
		dossier := d.Dossier(person, "db-admin", "db1", 600, key, "bob")
		m.StoreGrant(dossier)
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
	wait.For(t, "the claims are checked, and the grants open", func() bool {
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
		wait.For(t, "a revision ends the logins to own accounts", login.IsDead)
	}
	if !strings.Contains(shared.Cgroups(), "pim-g-") {
		t.Error("it ended the login to postgres too")
	}
}

// makingAccounts reads real files that bind accounts to users, and counts the attempts to create an account.
type makingAccounts struct {
	accounts.Files
	made *int
}

func (a makingAccounts) Make(context.Context, accounts.Order) error {
	*a.made++
	return errors.New("useradd failed")
}

func TestAccountIsCreatedOnlyForActiveGrantWhoseRoleCreatesAccounts(t *testing.T) {
	h := newManualHost(t, variants{"create": func(r *policy.Role) { r.OwnAccount = policy.OwnAccountCreate }})
	h.m.WriteFile(h.m.NameService().Getent, directory, 0o755)
	var made int
	h.config.OwnAccounts = makingAccounts{accounts.Files{Bindings: h.m.Dir, Passwd: h.m.Dir + "/passwd"}, &made}
	h.m.WriteFile(h.m.Dir+"/passwd", "", 0o644)
	missing := h.grant("erin", "create", 600)
	h.wantRefusal(h.loginWith("erin", missing), h.process(0, "sshd"), "still setting up")
	if len(h.claimsDue) == 0 {
		t.Error("the loop does not have the account checked")
	}
	g, _ := h.ledger.Lookup(missing.Stem())
	for name, c := range map[string]struct {
		edit func(*broker.Grant)
		want int
	}{
		"a missing account":      {func(*broker.Grant) {}, 1},
		"an existing account":    {func(g *broker.Grant) { g.Account = "alice" }, 0},
		"a role that only opens": {func(g *broker.Grant) { g.OwnAccount = policy.OwnAccountOpen }, 0},
		"an expired grant":       {func(g *broker.Grant) { g.Until = h.clock.Now() }, 0},
	} {
		claim := *g.Claim
		c.edit(&claim)
		made = 0
		_, err := h.resolveOwn(t.Context(), h.ledger.Chain(), claim, nil)
		if made != c.want || (made == 1) != strings.Contains(fmt.Sprint(err), "useradd failed") {
			t.Errorf("%s: %d accounts made, %v", name, made, err)
		}
	}
	made = 0
	h.must(os.Remove(h.m.Dir + "/enforcing"))
	h.checkDueClaims(t.Context(), nil)
	if made != 0 {
		t.Error("a host in observe mode makes an account")
	}
	h.m.Enforce()
	h.wantRefusal(h.loginWith("erin", missing), h.process(0, "sshd"), "does not allow logging in as")
}

func TestGrantGivesNoAccessToAccountCreatedForAnotherUser(t *testing.T) {
	h := newManualHost(t, variants{"www": withGroup, "shared": func(r *policy.Role) { r.SudoFrom = "postgres" },
		"own": func(r *policy.Role) {
			r.Sudo = nil
			r.OwnAccount = policy.OwnAccountOpen
		}})
	own := h.grant("alice", "own", 600)
	h.wantRefusal(h.loginWith("erin", own), h.process(0, "sshd"), "does not allow logging in as")
	h.wantRefusal(h.loginWith("alice", h.grant("alice", "db-login", 600)), h.process(0, "sshd"), "does not allow")
	twice := h.loginWith("alice", own)
	twice.AuthInfo += twice.AuthInfo
	h.wantRefusal(twice, h.process(0, "sshd"), "only one grant")

	h.config.OwnAccounts = boundAccounts{accounts.Files{Bindings: h.m.Dir, Passwd: h.m.Dir + "/passwd"}}
	h.m.WriteFile(h.m.Dir+"/passwd", fmt.Sprintf("alice:x:%d:1::/:/bin/sh\n", hosttest.AliceUID), 0o644)
	h.m.WriteFile(fmt.Sprint(h.m.Dir, "/", hosttest.AliceUID),
		`{"account":"alice","owner":{"issuer":"https://corp.test","subject":"another"}}`, 0o600)
	h.wantRefusal(h.loginWith("alice", own), h.process(0, "sshd"), "")
	for role, opens := range map[statement.RoleName]bool{"db-admin": false, "www": false, "own": false,
		"db-login": true, "shared": true} {
		if h.isOpen(h.grant("alice", role, 600)) != opens {
			t.Errorf("%s: want it open: %v", role, opens)
		}
	}
}

func TestUnparsablePublicKeyIsTreatedAsPossibleGrantCertificate(t *testing.T) {
	plain := "publickey " + string(ssh.MarshalAuthorizedKey(brokertest.Key(t).PublicKey()))
	for info, want := range map[string]int{plain: 0, "hostbased type !\n": 0, plain + "publickey type !\n": 1} {
		if got := grantCertificates(info); len(got) != want {
			t.Errorf("%q: %q", info, got)
		}
	}
}

func TestSSOUsersLocalAccountIsMarkedAsPersonalForPAMModule(t *testing.T) {
	m, corp := newDirectoryMachine(t)
	m.StoreGrant(claiming(m, corp, "zoe"))
	m.WriteFile(m.Dir+"/passwd", fmt.Sprintf("zoe:x:%d:1::/:/bin/sh\n", hosttest.ZoeUID), 0o644)
	a := m.startAgent()
	a.config.OwnAccounts = boundAccounts{accounts.Files{Bindings: m.Dir, Noted: m.Dir + "/noted",
		Passwd: m.Dir + "/passwd"}}
	a.checkDueClaims(t.Context(), nil)
	if _, err := os.Stat(m.Dir + "/noted/zoe"); err != nil {
		t.Errorf("the PAM module is not told: %v", err)
	}
}

func TestGrantForAPersonalAccountCannotLogInToAnAccountThatARoleNames(t *testing.T) {
	h := newManualHost(t, nil)
	g := broker.Grant{Stem: stemForTests, Account: "postgres", OwnAccount: policy.OwnAccountOpen}
	h.openGrants.add(g, hosttest.LookupUID)
	h.wantRefusal(sshdAccount("postgres"), &system.Peer{}, "no active grant")
	if h.checkGivesLogin(ledger.Grant{Grant: g}, "postgres") == nil {
		t.Error("a grant opens a role's account as its holder's own")
	}
}

func TestAccountIsMarkedForThePAMModuleOnlyIfAnSSOUserMayLogInToIt(t *testing.T) {
	h := newManualHost(t, nil)
	h.m.WriteFile(h.m.NameService().Getent, directory, 0o755)
	h.m.WriteFile(h.m.Dir+"/passwd", "zoe:x:61003:1::/:/bin/sh\nalice:x:61001:1::/:/bin/sh\n", 0o644)
	h.config.OwnAccounts = boundAccounts{accounts.Files{Bindings: h.m.Dir, Noted: h.m.Dir + "/noted",
		Passwd: h.m.Dir + "/passwd"}}
	for _, c := range []struct {
		g            broker.Grant
		fails, noted bool
	}{
		{broker.Grant{Person: "alice", Account: "alice", OwnAccount: policy.OwnAccountOpen}, false, false},
		{broker.Grant{Person: "zoe@corp", Account: "unknown"}, true, false},
		{broker.Grant{Person: "zoe@corp", Account: "zoe"}, false, false},
		{broker.Grant{Person: "zoe@corp", Account: "zoe", OwnAccount: policy.OwnAccountOpen}, false, true},
	} {
		_, err := h.resolveOwn(t.Context(), h.ledger.Chain(), c.g, func() *otherAccounts { return &otherAccounts{} })
		if _, missing := os.Stat(h.m.Dir + "/noted/" + string(c.g.Account)); (err != nil) != c.fails ||
			(missing == nil) != c.noted {
			t.Errorf("%s: %v, %v", c.g.Account, err, missing)
		}
	}
}

// newHostWithTakenAccount returns a host on which the account was created for a user who holds no grant. Every attempt
// to make an account fails, and is counted in made.
func newHostWithTakenAccount(t *testing.T, account statement.Account) (h *manualHost, made *int) {
	h = newManualHost(t, nil)
	uid := hosttest.Accounts[account]
	binding := fmt.Sprintf(`{"account":%q,"owner":{"issuer":"https://corp.test","subject":"another"}}`, account)
	h.m.WriteFile(h.m.NameService().Getent, directory, 0o755)
	h.m.WriteFile(h.m.Dir+"/passwd", fmt.Sprintf("%s:x:%d:1::/:/bin/sh\n", account, uid), 0o644)
	h.m.WriteFile(fmt.Sprint(h.m.Dir, "/", uid), binding, 0o600)
	made = new(int)
	h.config.OwnAccounts = makingAccounts{accounts.Files{Bindings: h.m.Dir, Passwd: h.m.Dir + "/passwd"}, made}
	return h, made
}

// resolveOrCreate resolves the account of an active grant whose role creates accounts.
func (h *manualHost) resolveOrCreate(person statement.Person, account statement.Account) error {
	g := broker.Grant{Person: person, Account: account, OwnAccount: policy.OwnAccountCreate, Until: h.clock.Now().Add(600)}
	noOthers := func() *otherAccounts { return &otherAccounts{} }
	_, err := h.resolveOwn(h.t.Context(), h.ledger.Chain(), g, noOthers)
	return err
}

func TestListedUserDoesNotTakeTheNameOfAnotherUsersAccount(t *testing.T) {
	h, made := newHostWithTakenAccount(t, "alice")
	err := h.resolveOrCreate("alice", "alice")
	if *made != 0 || err != nil {
		t.Errorf("got %d attempts to make the account and the error %v, want neither", *made, err)
	}
}

// After any error but errAccountTaken, an open grant keeps its account.
func TestFailureToCreateAnAccountRefusesTheUserOnlyIfTheNameIsTaken(t *testing.T) {
	h, made := newHostWithTakenAccount(t, "zoe")
	for account, wantRefusal := range map[statement.Account]bool{"zoe": true, "missing": false} {
		*made = 0
		err := h.resolveOrCreate("zoe@corp", account)
		if *made != 1 || err == nil {
			t.Fatalf("%s: got %d attempts to make the account and the error %v, want one that fails", account, *made, err)
		}
		if isRefusal := errors.Is(err, errAccountTaken); isRefusal != wantRefusal {
			t.Errorf("%s: the error %q is a refusal: %t, want %t", account, err, isRefusal, wantRefusal)
		}
	}
}
