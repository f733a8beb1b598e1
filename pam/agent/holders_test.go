//go:build root

package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/groups"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/system"
)

// directory is a fake getent that resolves accounts as sssd does: in upper or lower case, and with or without their
// domain. It fails while a file named "down" exists, and hangs while one named "hung" exists.
const directory = `#!/bin/sh
[ "$1" = passwd ] || { grep "^$2:" "${0%/*}/group"; exit; }
while [ -e "${0%/*}/hung" ]; do sleep 0.05; done
[ ! -e "${0%/*}/down" ] || exit 2
shift 2
for key; do
	case $key in
		[Zz]oe | zoe@corp.example | 61003) echo zoe:x:61003:1::/home/zoe:/bin/sh ;;
		alice | a.smith | 61001) echo alice:x:61001:1::/home/alice:/bin/sh ;;
		postgres | postgres@corp.example | 61010) echo postgres:x:61010:1::/:/bin/sh ;;
		dba | 61011) echo dba:x:61011:1::/:/bin/sh ;;
		oracle@corp.example) echo dba:x:61011:1::/:/bin/sh ;;
		backup | saver | 61020) echo saver:x:61020:1::/:/bin/sh ;;
		breakglass | glass | 61030) echo glass:x:61030:1::/:/bin/sh ;;
		robot | 61040) echo robot:x:61040:1::/:/bin/sh ;;
		cups | 120) echo cups:x:120:1::/:/bin/sh ;;
		dynamic | 61500) echo dynamic:x:61500:1::/:/usr/sbin/nologin ;;
	esac
done
`

// newDirectoryMachine returns an enforcing host that uses the fake getent in directory. The identity provider's group
// dba is eligible for db-admin, which also gives the Unix group www.
func newDirectoryMachine(t *testing.T) (*machine, *brokertest.Provider) {
	corp := brokertest.NewProvider(t, "corp")
	m := newMachine(t, brokertest.New(t, func(doc *policy.Document) {
		corp.AddTo(doc)
		issuer := doc.Issuers["corp"]
		role := doc.Roles["db-admin"]
		issuer.Account = "login"
		role.Eligible = append([]policy.Name{"corp:dba"}, role.Eligible...)
		role.Groups = []policy.UnixGroup{"www"}
		doc.Issuers["corp"] = issuer
		doc.Roles["db-admin"] = role
		doc.ListedKeysOnly = &policy.ListedKeysOnly{Hosts: role.Hosts, Except: []statement.Account{"robot"}}
	}))
	m.Enforce()
	m.WriteFile(m.NameService().Getent, directory, 0o755)
	return m, corp
}

// claiming returns a grant proof for zoe@corp, whose ID token names account as her Unix account.
func claiming(m *machine, corp *brokertest.Provider, account string) broker.Dossier {
	d := m.Deployment
	key := brokertest.Key(m.T)
	d.SignedIn("zoe@corp", key, corp.SignIn(d.Chain.Deployment(), "zoe", key, brokertest.Claims{"groups": "dba", "login": account}))
	return hosttest.DBAdminGrant("zoe@corp", "db1")(d)
}

func TestSSOAccountNameIsAcceptedOnlyIfItsUIDBelongsToNobodyElse(t *testing.T) {
	m, corp := newDirectoryMachine(t)
	a := m.startAgent()
	for claimed, want := range map[string]statement.Account{"zoe": "zoe", "Zoe": "zoe", "zoe@corp.example": "zoe",
		"postgres@corp.example": "", "a.smith": "", "saver": "", "BACKUP": "", "glass": "", "cups": "", "robot": "",
		"dynamic": "", "unknown": ""} {
		d := claiming(m, corp, claimed)
		if err := a.takeGrant(d); err != nil {
			t.Fatal(err)
		}
		if g, err := a.ledger.Proved(d.Stem()); err != nil || g.Account != "" || g.Sudo != nil || g.Groups != nil {
			t.Errorf("%s before the check: %+v, %v", claimed, g, err)
		}
		a.checkDueClaims(t.Context(), nil)
		g, _ := a.ledger.Proved(d.Stem())
		if g.Account != want || (g.Sudo != nil) != (want != "") || (g.Groups != nil) != (want != "") || len(g.Accounts) == 0 {
			t.Errorf("%s: %+v; want the account %q", claimed, g, want)
		}
		if isLogged := strings.Contains(m.Log.String(), "cannot use the account "+claimed+":"); isLogged != (want == "") {
			t.Errorf("%s:\n%s", claimed, m.Log)
		}
		if err := a.ledger.EndExpired(d.Stem()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestHungNameServiceDelaysOnlyAccessTiedToUsersOwnAccount(t *testing.T) {
	m, corp := newDirectoryMachine(t)
	hung := filepath.Join(m.Dir, "hung")
	down := filepath.Join(m.Dir, "down")
	m.WriteFile(hung, "", 0o600)
	stem := m.StoreGrant(claiming(m, corp, "Zoe"))
	s := m.serve()
	wait.For(t, "the grant open", func() bool { open, _ := s.windows.state(stem); return open != nil })
	if _, hasRules, _ := m.Present(stem); hasRules || s.isPersonal("zoe") {
		t.Fatal("the claim counts before it was checked")
	}

	if err := os.Remove(hung); err != nil {
		t.Fatal(err)
	}
	maySudo := func() bool { return hosttest.NewCaller(t, hosttest.ZoeUID, 0).Ask(s.pam, sudoAccount("zoe")).Allow }
	wait.For(t, "zoe's sudo and group", func() bool { return len(s.groupGrants("zoe", true)) == 1 && maySudo() })
	if rules, _ := os.ReadFile(s.sudoersPath(stem)); !strings.Contains(string(rules), "\nzoe ALL=") || !s.isPersonal("zoe") {
		t.Errorf("the rules:\n%s", rules)
	}
	if got := s.suggestCommand("zoe", ""); got != "pim-ssh request db-admin@db1" {
		t.Errorf("zoe is told: %s", got)
	}
	if g, _ := s.ledger.Proved(stem); strings.HasPrefix(s.wayToSudoCaller(g.Grant), "ssh ") {
		t.Error("zoe is sent to an account that no grant opens")
	}

	m.WriteFile(down, "", 0o600)
	s.checkDueClaims(t.Context(), nil)
	s.settle()
	if !maySudo() {
		t.Errorf("a directory that is down took the account:\n%s", m.Log)
	}
}

func TestSSOUserLosesAccountWhenPolicyGivesItsUIDToRole(t *testing.T) {
	m, corp := newDirectoryMachine(t)
	stem := m.StoreGrant(claiming(m, corp, "dba"))
	s := m.serve()
	m.WaitPresent(stem, true)
	next := hosttest.NextRevision(m.Deployment, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.Accounts = []statement.Account{"oracle@corp.example", "postgres"}
		doc.Roles["db-admin"] = role
	})
	if err := s.takePolicy(next.Proofs()[1]); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "the rules gone", func() bool { hasUnit, hasRules, _ := m.Present(stem); return hasUnit && !hasRules })
}

func TestHistoryOfRemovedSudoRulesStaysBounded(t *testing.T) {
	var removed removedRules
	rules := []policy.SudoRule{{As: "root", Commands: []policy.Command{policy.All}}}
	for i := range maxRemovedAccounts + 100 {
		removed.add(broker.Grant{Account: statement.Account(fmt.Sprint("u", i)), Sudo: rules})
	}
	for i := range maxRemovedAccounts + 100 {
		if removed.lastRemoval(statement.Account(fmt.Sprint("u", i)), nil) == 0 {
			t.Fatalf("the removal of u%d's rules is forgotten", i)
		}
	}
	if n := len(removed.byAccount); n > maxRemovedAccounts {
		t.Errorf("%d accounts", n)
	}
}

func TestSSOUserCannotClaimNameOfRoleAccountNotYetCreated(t *testing.T) {
	m, _ := newDirectoryMachine(t)
	a := m.startAgent()
	for _, taken := range []statement.Account{"ZOE@corp.example", "ZOE"} { // as claimed, and as the directory spells it
		others := &otherAccounts{whose: map[statement.Account]string{taken: "used by a role"}}
		if _, err := a.resolveClaim(t.Context(), "zoe@corp.example", others); !errors.Is(err, errAccountTaken) {
			t.Errorf("beside %s: %v", taken, err)
		}
	}
	if _, err := a.resolveClaim(t.Context(), "unknown", &otherAccounts{}); !errors.Is(err, system.ErrNoAccount) {
		t.Errorf("an account that may have to be made: %v", err)
	}
	if _, err := a.resolveClaim(t.Context(), "zoe", &otherAccounts{err: io.EOF}); err == nil {
		t.Error("a claim was accepted although the other accounts are not known")
	}
}

func TestSSOUserLosesTheirAccountIfItLaterBecomesExempt(t *testing.T) {
	m, corp := newDirectoryMachine(t)
	stem := m.StoreGrant(claiming(m, corp, "zoe"))
	a := m.startAgent()
	checks := a.checkDueClaims(t.Context(), nil)
	a.config.ExemptKeys = func() []policy.ExemptKey { return []policy.ExemptKey{{Account: "zoe"}} }
	for _, want := range []statement.Account{"zoe", ""} {
		checks = a.checkDueClaims(t.Context(), checks)
		if g, _ := a.ledger.Lookup(stem); g.Account != want {
			t.Errorf("the account is %q, want %q", g.Account, want)
		}
		m.Clock.Pass(acceptedClaimPause)
	}
}

func TestGrantActivationWaitsOnlyBrieflyForSSOAccountCheck(t *testing.T) {
	claim := &broker.Grant{OwnAccount: policy.OwnAccountOpen}
	member := groups.Membership{Groups: []groups.Group{{Name: "www"}}}
	for name, c := range map[string]struct {
		g          ledger.Grant
		membership groups.Membership
		want       time.Duration
	}{
		"unchecked":             {g: ledger.Grant{Claim: claim}, want: claimPatience},
		"unchecked, in a group": {ledger.Grant{Claim: claim}, member, system.NameServiceTimeout},
		"checked":               {g: ledger.Grant{Claim: claim, IsClaimChecked: true}},
		"not needed":            {g: ledger.Grant{Claim: &broker.Grant{}}},
	} {
		if got := (&window{membership: c.membership}).untilClaimIsChecked(time.Hour, c.g); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// The check of a claim may create the account.
func TestSSOUsersAccountIsCheckedOnlyShortlyBeforeTheirGrantStarts(t *testing.T) {
	h := newManualHost(t, variants{"create": func(r *policy.Role) { r.OwnAccount = policy.OwnAccountCreate }})
	h.m.WriteFile(h.m.NameService().Getent, directory, 0o755)
	now := h.grant("erin", "create", 1800) // her account is missing, and this agent can make none
	later := h.give(h.d.Extension(now, 600, h.d.Keys["erin"], nil, "bob"))
	elsewhere := h.give(h.d.Dossier("erin", "create", "db2", 600, h.d.Keys["erin"], "bob"))
	want := func(ctx context.Context, checked ...bool) {
		t.Helper()
		h.checkDueClaims(ctx, nil)
		for i, d := range []broker.Dossier{now, later, elsewhere} {
			if h.grantOf(d).IsClaimChecked != checked[i] {
				t.Errorf("claim %d: want it checked: %v", i, checked[i])
			}
		}
	}
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	want(stopped, false, false, false)
	want(t.Context(), true, false, false)
	h.m.Clock.Pass((h.grantOf(later).From.Sub(h.clock.Now()) - broker.MaxAhead).Std())
	want(t.Context(), true, true, false)
}

func TestSSOUserKeepsTheirAccountWhileTheNameServiceIsDown(t *testing.T) {
	m, corp := newDirectoryMachine(t)
	stem := m.StoreGrant(claiming(m, corp, "zoe"))
	a := m.startAgent()
	a.checkDueClaims(t.Context(), nil)
	m.WriteFile(m.Dir+"/down", "", 0o600)
	a.checkDueClaims(t.Context(), nil)
	if g, _ := a.ledger.Lookup(stem); g.Account != "zoe" || strings.Contains(m.Log.String(), "account refused") {
		t.Errorf("the account is %q\n%s", g.Account, m.Log)
	}
	for claimed, found := range map[statement.Account]string{"zoe,ALL": "zoe", "zoe": "zoe,ALL"} {
		m.WriteFile(m.NameService().Getent, "#!/bin/sh\necho "+found+":x:61003:1::/:/bin/sh\n", 0o755)
		if got, err := a.resolveClaim(t.Context(), claimed, &otherAccounts{}); !errors.Is(err, errAccountTaken) {
			t.Errorf("%s, found as %s: %q, %v", claimed, found, got, err)
		}
	}
}
