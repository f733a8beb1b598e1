package configfiles

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
)

const ca = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKDBYuTm7bUvKSsr0e8s6Vg0o2H3K1lO7b9kOq3A6aZb"

var document = &policy.Document{
	Brokers: map[statement.BrokerName]policy.Broker{"b1": {CA: ca}},
	People:  map[statement.Person]policy.PersonEntry{"alice": {Account: "alice"}},
	Roles: map[statement.RoleName]policy.Role{
		"db-admin": {
			Hosts:    policy.Selector{Labels: map[string]string{"tier": "db"}},
			Accounts: []statement.Account{"postgres"},
			Sudo: []policy.SudoRule{{As: "root",
				Commands: []policy.Command{"/usr/bin/systemctl restart postgresql"}}},
		},
		"web-deploy": {Hosts: policy.Selector{Labels: map[string]string{"tier": "web"}},
			Accounts: []statement.Account{"deploy"}},
	},
}

var backup = Exempt{"backup", "root", []policy.Command{"/usr/bin/rsync --server"}, nil, false}

func db1(platform Platform, exempt ...Exempt) Plan {
	p := For(platform, document, "db1", map[string]string{"tier": "db"})
	p.Exempt = exempt
	return p
}

// files returns the text of every file that enforce writes for a policy with custodians.
func files(platform Platform) string {
	p := db1(platform, backup)
	p.Breakglass = &policy.Breakglass{Needed: 2, Longest: 14400,
		Custodians: map[policy.CustodianName]statement.Key{"c1": ca, "c2": ca}}
	var all strings.Builder
	for _, f := range [][2]string{{SudoersDropIn, p.Sudoers()}, {SSHDDropIn, p.SSHD()}, {CAFile, p.CAKeys()},
		{CustodianKeysFile, p.CustodianKeys()}, {BreakglassUnitFile, p.BreakglassUnit()},
		{NeedrestartDropIn, Needrestart}, {PenaltiesDropIn, Penalties},
		{PAMDir, InsideLine + CustodianLine("account") + CustodianLine("session")}} {
		all.WriteString("-- " + f[0] + " --\n" + f[1])
	}
	return all.String()
}

// A changed byte makes every host rewrite the file at its upgrade, and reload sshd.
func TestGeneratedDebianFilesMatchGoldenFile(t *testing.T) {
	want, err := os.ReadFile("testdata/debian.txt")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), files(Debian())); diff != "" {
		t.Error(diff)
	}
}

func TestOnlyAccountsOfRolesThatSelectTheHostNeedAGrant(t *testing.T) {
	for sentence, c := range map[string]struct {
		labels map[string]string
		want   []statement.Account
	}{
		"the accounts a role logs in as and runs as, on hosts it selects": {map[string]string{"tier": "db"},
			[]statement.Account{"postgres", "root"}},
		"nothing of a role that selects other hosts": {map[string]string{"tier": "web"},
			[]statement.Account{"deploy"}},
		"nobody on a host that no role reaches": {map[string]string{"tier": "mail"}, nil},
	} {
		t.Run(sentence, func(t *testing.T) {
			if diff := cmp.Diff(c.want, For(Debian(), document, "h", c.labels).GrantOnly); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestOtherAccountsWithRootsUIDAlsoNeedAGrant(t *testing.T) {
	p := Plan{GrantOnly: []statement.Account{"root"}}.WithAliases(map[statement.Account]uint32{"root": 0, "toor": 0, "alice": 1000})
	if diff := cmp.Diff([]statement.Account{"root", "toor"}, p.GrantOnly); diff != "" {
		t.Error(diff)
	}
}

func TestExemptionsRequireExactCommandsAndServiceAccount(t *testing.T) {
	for sentence, c := range map[string]struct {
		exempt  Exempt
		refused bool
	}{
		"may run exact commands":            {Exempt{"backup", "root", []policy.Command{"/usr/bin/true"}, nil, false}, false},
		"may not run ALL":                   {Exempt{"backup", "root", []policy.Command{policy.All}, nil, false}, true},
		"must name at least one command":    {Exempt{"backup", "root", nil, nil, false}, true},
		"may not be what a role logs in as": {Exempt{"postgres", "root", []policy.Command{"/usr/bin/true"}, nil, false}, true},
		"may not be a person's own":         {Exempt{"alice", "root", []policy.Command{"/usr/bin/true"}, nil, false}, true},
	} {
		t.Run(sentence, func(t *testing.T) {
			p := db1(Debian(), c.exempt)
			if _, err := p.WithoutRefusedExemptions(); (err != nil) != c.refused {
				t.Errorf("Check: %v, refused should be %v", err, c.refused)
			}
		})
	}
}

func TestSSHDTrustsOurCAOnlyInMatchBlocks(t *testing.T) {
	text := db1(Debian()).SSHD()
	match := strings.Index(text, "Match User postgres,root\n")
	if match < 0 || strings.Contains(text[:match], "TrustedUserCAKeys") || !strings.HasSuffix(text, "Match all\n") {
		t.Errorf("CA outside Match, or Match left open:\n%s", text)
	}
	if strings.Contains(Plan{}.SSHD(), "CA") {
		t.Error("the zero plan trusts a CA")
	}
}

// A new policy revision may give an account that host.yaml exempts. The other exemptions stay.
func TestRefusingOneExemptionKeepsTheOthers(t *testing.T) {
	fine := Exempt{Account: "backup", As: "root", Commands: []policy.Command{"/usr/bin/true"}}
	reached := fine
	reached.Account = "postgres"
	p, refused := Plan{GrantOnly: []statement.Account{"postgres"},
		Exempt: []Exempt{reached, fine}}.WithoutRefusedExemptions()
	if len(p.Exempt) != 1 || p.Exempt[0].Account != "backup" || len(refused) != 1 ||
		refused[0].ID != "exemption_refused" || refused[0].Where != "postgres" {
		t.Errorf("exempt are %+v, refused %+v", p.Exempt, refused)
	}
}

func TestNonexistentAccountIsNotMistakenForAnAliasOfRoot(t *testing.T) {
	p := Plan{GrantOnly: []statement.Account{"deploy"}}.WithAliases(map[statement.Account]uint32{"root": 0})
	if diff := cmp.Diff([]statement.Account{"deploy"}, p.GrantOnly); diff != "" {
		t.Error(diff)
	}
}

func TestHostIsSetUpForPersonalLoginsOrRecordingIfAnyRoleNeedsThem(t *testing.T) {
	login := []statement.Account{"deploy"}
	for sentence, c := range map[string]struct {
		role         policy.Role
		own, records bool
	}{
		"a login":               {policy.Role{Accounts: login}, false, false},
		"a recorded login":      {policy.Role{Accounts: login, Record: policy.RecordOn}, false, true},
		"recorded sudo":         {policy.Role{Record: policy.RecordOn}, false, false},
		"own accounts":          {policy.Role{OwnAccount: policy.OwnAccountOpen}, true, false},
		"recorded own accounts": {policy.Role{OwnAccount: policy.OwnAccountOpen, Record: policy.RecordOn}, true, true},
	} {
		c.role.Hosts.Any = true
		doc := &policy.Document{Roles: map[statement.RoleName]policy.Role{"a": c.role, "b": {Hosts: c.role.Hosts}}}
		for range 200 { // the roles come in any order
			if p := For(Debian(), doc, "h", nil); p.OwnLogins != c.own || p.RecordsLogins != c.records {
				t.Fatalf("%s: own logins %v, records %v", sentence, p.OwnLogins, p.RecordsLogins)
			}
		}
	}
}

func TestFindingIsAcceptedOnlyIfHostYAMLListsItAndItsKindAllowsThat(t *testing.T) {
	bypass := finding.New(finding.FileMode, "/a", "", "")
	widens := finding.New(finding.SSHDCAElsewhere, "/a", "", "")
	p := Plan{Accept: []string{bypass.Name(), widens.Name()}}
	if !p.Accepts(bypass) || p.Accepts(widens) || p.Accepts(finding.New(finding.FileMode, "/b", "", "")) {
		t.Error("Accepts is wrong")
	}
}

func TestPAMModuleIsToldWhichAccountsNeedAGrantOrAreForBreakGlass(t *testing.T) {
	p := db1(Debian())
	if got := p.ModuleNames(); !slices.Equal(got, p.GrantOnly) || strings.Contains(p.Sudoers(), "breakglass") {
		t.Errorf("without custodians: %q\n%s", got, p.Sudoers())
	}
	p.Breakglass = &policy.Breakglass{}
	p.Console = policy.ConsoleRefuses
	if got := p.ModuleNames(); !slices.Equal(got,
		[]statement.Account{"postgres", "root", "breakglass", ConsoleRefused}) {
		t.Error(got)
	}
}

func TestSSHDDropInHasOnlyTheSettingsThatTheHostsRolesNeed(t *testing.T) {
	root := []statement.Account{"root"}
	const ownAccounts = "Match User *,!root,!breakglass\n"
	for sentence, c := range map[string]struct {
		plan       Plan
		has, lacks string
	}{
		"no role":               {Plan{}, header, "Match"},
		"only own accounts":     {Plan{OwnLogins: true}, ownAccounts, "AuthorizedKeysFile"},
		"own accounts and a CA": {Plan{OwnLogins: true, OwnCertificates: "sshd_config line 3"}, header, "Match"},
		"only custodians": {Plan{Breakglass: &policy.Breakglass{Needed: 1}}, "Match User breakglass\n",
			ownAccounts},
		"custodians with RSA keys": {Plan{Breakglass: &policy.Breakglass{Needed: 1,
			Custodians: map[policy.CustodianName]statement.Key{"c1": "ssh-rsa AAAA"}}}, "rsa-sha2-512", "ed25519"},
		"a role permits agent forwarding": {Plan{GrantOnly: root, Permit: []policy.Permission{policy.AgentForwarding}},
			"AllowTcpForwarding no", "AllowAgentForwarding"},
		"a name with a quote": {Plan{GrantOnly: []statement.Account{"o'neil"}}, `Match User "o'neil"`, ownAccounts},
	} {
		if text := c.plan.SSHD(); !strings.Contains(text, c.has) || strings.Contains(text, c.lacks) {
			t.Errorf("%s:\n%s", sentence, text)
		}
	}
	if got := (Plan{}).GlobalSettings(); got != nil {
		t.Errorf("a host without roles gets %v", got)
	}
}

func TestCAFileHasNoKeyWhenOtherAccountsAlsoTrustIt(t *testing.T) {
	if text := (Plan{CAs: []statement.Key{ca}, CAFileShared: true}).CAKeys(); strings.Contains(text, ca) {
		t.Error(text)
	}
}
