//go:build root

package agent

import (
	"slices"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

type variants = map[statement.RoleName]func(*policy.Role)

func withRule(as statement.Account, commands ...policy.Command) func(*policy.Role) {
	return func(r *policy.Role) { r.Sudo = []policy.SudoRule{{As: as, Commands: commands}} }
}

func withGroup(r *policy.Role) {
	r.Sudo = nil
	r.Groups = []policy.UnixGroup{"www"}
}

func TestSudoRunEndsWithTheGrantsThatMayHaveAllowedIt(t *testing.T) {
	h := newManualHost(t, variants{"id": withRule("root", "/usr/bin/id"), "other-id": withRule("root", "/bin/id"),
		"du": withRule("root", "/usr/bin/du"), "dba": withRule("postgres", policy.All)})
	id := h.grant("alice", "id", 600)
	du := h.grant("alice", "du", 700)
	otherID := h.grant("alice", "other-id", 800)
	dba := h.grant("alice", "dba", 900)
	laterDU := h.grant("alice", "du", 1000)
	all := []broker.Dossier{id, du, otherID, dba, laterDU}
	for _, c := range []struct {
		cmdline, as, runAs string
		want               []broker.Dossier
	}{
		{"sudo du", "root", "root", []broker.Dossier{laterDU}},
		{"sudo id", "root", "root", []broker.Dossier{id, otherID}},
		{"sudo -u postgres id", "postgres", "postgres", []broker.Dossier{dba}},
		{"sudo uptime", "root", "root", all},
		{"sudo --unknown -u postgres id", "postgres", "root", all},
		{"sudo -u Postgres id", "", "postgres", all},
	} {
		got := h.wantSession(sudoAccount("alice"), h.process(hosttest.AliceUID, c.cmdline), c.want...)
		if got.RunAs != c.runAs {
			t.Errorf("%s may run as %q without another question, want %q", c.cmdline, got.RunAs, c.runAs)
		}
		if c.as != "" {
			h.wantSession(sudoOpen("alice", c.as), h.process(hosttest.AliceUID, c.cmdline), c.want...)
		}
	}

	_, s := h.ask(sudoOpen("alice", "root"), h.process(hosttest.AliceUID, "sudo --unknown"))
	inShell := h.process(hosttest.AliceUID, "sudo -u postgres id")
	unit, _ := h.cgroupOf(s.Stem)
	h.must(hosttest.MoveProcess(unit.Child(s.Name()), inShell.PID))
	h.wantSession(sudoAccount("alice"), inShell, all...) // it cannot leave the grants of its session

	root := h.grant("alice", "root", 1100)
	h.wantSession(sudoAccount("alice"), h.process(hosttest.AliceUID, "sudo id"), root)
	h.wantSession(sudoAccount("alice"), h.process(hosttest.AliceUID, "sudo du"), root)
	_, s = h.ask(sudoOpen("alice", "root"), h.process(hosttest.AliceUID, "sudo --unknown"))
	want := []broker.Stem{root.Stem(), id.Stem(), du.Stem(), otherID.Stem(), laterDU.Stem(), dba.Stem()}
	if !slices.Equal(s.Grants, want) {
		t.Errorf("a run is reported under %v, want %v", s.Grants, want)
	}
}

func TestThreat_SudoRunThatNeedsFullRootIsNotProlongedByANarrowerGrant(t *testing.T) {
	h := newManualHost(t, variants{"psql": withRule("postgres", "/usr/bin/psql"), "web": withRule("www", policy.All)})
	root := h.grant("alice", "root", 600)
	psql := h.grant("alice", "psql", 900)
	web := h.grant("alice", "web", 1000)
	for _, c := range []struct {
		cmdline, as string
		want        []broker.Dossier
	}{
		{"sudo -iu postgres", "postgres", []broker.Dossier{root}},
		{"sudo -u postgres ./psql", "postgres", []broker.Dossier{root}},
		{"sudo -u erin id", "erin", []broker.Dossier{root}},
		{"sudo -u www id", "www", []broker.Dossier{web}},
		{"sudo -u www -g disk id", "www", []broker.Dossier{root, psql, web}},
		{"sudo -u WWW id", "WWW", []broker.Dossier{root, psql, web}},
	} {
		h.wantSession(sudoAccount("alice"), h.process(hosttest.AliceUID, c.cmdline), c.want...)
		h.wantSession(sudoOpen("alice", c.as), h.process(hosttest.AliceUID, c.cmdline), c.want...)
	}

	paused := h.process(hosttest.AliceUID, "sudo -iu postgres")
	h.pass(601 * time.Second)
	h.wantRefusal(sudoAccount("alice"), paused, "rules changed after this process started")
	h.wantRefusal(sudoOpen("alice", "erin"), h.process(hosttest.AliceUID, "sudo -u erin id"), "running commands as")
}

func TestRemovingFullRootFromRoleEndsSudoRunsAsOtherAccounts(t *testing.T) {
	role := func(as statement.Account) []policy.Role {
		return []policy.Role{{Sudo: []policy.SudoRule{{As: as, Commands: []policy.Command{policy.All}}}}}
	}
	run := system.Session{Caller: "alice", Account: "postgres"}
	if !losesRight(run, role("root"), role("www")) {
		t.Error("a run as postgres outlives full root")
	}
	if losesRight(run, role("postgres"), role("root")) {
		t.Error("a run ends although full root allows it")
	}
}

func TestRefusalSuggestsTheRoleThatIsEasiestToGet(t *testing.T) {
	shared := func(r *policy.Role) { r.SudoFrom = "postgres" }
	roles := variants{"root": shared, "alarm": func(r *policy.Role) {
		shared(r)
		r.Emergency = true
		r.PlainKey = true
	}}
	if got := newManualHost(t, roles).suggestCommand("postgres", ""); got != "pim-ssh request root@db1" {
		t.Errorf("beside an emergency role: %s", got)
	}
	roles["staging"] = func(r *policy.Role) {
		shared(r)
		r.Approvals = policy.Approvals{None: true}
		r.PlainKey = true
	}
	if got := newManualHost(t, roles).suggestCommand("postgres", ""); got != "pim-ssh request staging@db1" {
		t.Errorf("beside a role that needs approval: %s", got)
	}
}

func TestSudoFromSharedAccountWorksOnlyInGrantHoldersSession(t *testing.T) {
	h := newManualHost(t, variants{"shared": func(r *policy.Role) { r.SudoFrom = "postgres" }})
	alices := h.grant("alice", "db-login", 600)
	erins := h.grant("erin", "db-login", 500)
	shared := h.grant("alice", "shared", 900)
	const notHolder = "works only in a session of a user whose grant allows it"
	sudo := sudoAccount("postgres")
	h.wantSession(sudo, h.shell("postgres", shared), shared)
	h.wantSession(sudo, h.shell("postgres", alices), alices, shared)
	h.wantRefusal(sudo, h.shell("postgres", erins), notHolder)
	h.wantRefusal(sudo, h.process(hosttest.PostgresUID, "sudo id"), notHolder)
	h.wantRefusal(sudoAccount("alice"), h.process(hosttest.AliceUID, "sudo id"), "no active grant")

	// An account with a user manager can give its cgroups any name.
	_, real := h.ask(h.loginWith("postgres", shared), h.process(0, "sshd"))
	impostor := h.process(hosttest.PostgresUID, "sudo id")
	unit := hosttest.OpenUnit(t, hosttest.NewCgroupUnits(t), shared.Stem())
	h.must(hosttest.MoveProcess(unit.Child(real.Name()), impostor.PID))
	h.wantRefusal(sudo, impostor, notHolder)

	h.grant("alice", "db-login", 300) // another login of hers has nothing to do with this run
	h.wantSession(sudo, h.shell("postgres", alices), alices, shared)
	erinsShared := h.grant("erin", "shared", 800)
	h.wantSession(sudo, h.shell("postgres", shared), shared)
	h.wantSession(sudo, h.shell("postgres", erins), erins, erinsShared)

	h.revoke(erinsShared)
	h.step()
	inShared := h.shell("postgres", h.grant("erin", "db-admin", 400))
	h.wantRefusal(sudo, inShared, "work from the account erin")

	late := h.shell("postgres", alices)
	h.revoke(alices)
	h.wantRefusal(sudo, late, "which has ended")
	h.wantRefusal(sudoOpen("postgres", "root"), late, "which has ended")
}

func TestSudoCannotEscapeGrantOfItsEnclosingSession(t *testing.T) {
	h := newManualHost(t, variants{"own": func(r *policy.Role) {
		r.Sudo = nil
		r.OwnAccount = policy.OwnAccountOpen
	}})
	own := h.grant("alice", "own", 500)
	login := h.grant("alice", "db-login", 600)
	admin := h.grant("alice", "db-admin", 900)
	sudo := sudoAccount("alice")
	h.wantSession(sudo, h.shell("alice", own), own, admin)
	inShared := h.shell("postgres", login)
	inShared.RealUID = hosttest.AliceUID
	h.wantRefusal(sudo, inShared, "this session belongs to grant")
	exited := h.process(hosttest.AliceUID, "sudo id")
	exited.PID = -1
	if _, err := h.addGroupGrants(nil, "alice", exited); err == nil {
		t.Error("a process whose cgroup cannot be read counts as outside every session")
	}

	_, other := h.ask(sudo, h.process(hosttest.AliceUID, "sudo id"))
	unit, _ := h.cgroupOf(login.Stem())
	for _, name := range []string{"s-999", other.Name(), "stray"} {
		p := h.process(hosttest.AliceUID, "sudo id")
		h.must(hosttest.MoveProcess(unit.Child(name), p.PID))
		h.wantRefusal(sudo, p, "does not know which grants")
	}
}

func TestSudoInASessionOfAnExpiredGrantRunsUnderItsExtension(t *testing.T) {
	h := newManualHost(t, nil)
	first := h.grant("alice", "db-admin", 600)
	p := h.process(hosttest.AliceUID, "sudo -u postgres id")
	h.wantSession(sudoAccount("alice"), p, first)
	second := h.give(h.d.Extension(first, 600, h.d.Keys["alice"], nil, "bob"))
	h.m.Clock.Pass(601 * time.Second)
	h.step()
	h.wantSession(sudoAccount("alice"), p, second)
}

// Honest brokers refuse these requests, but each is a valid grant of its own.
func TestThreat_SudoCannotOutliveLoginThroughInvalidExtension(t *testing.T) {
	shared := func(r *policy.Role) { r.SudoFrom = "postgres" }
	sudo := sudoAccount("postgres")
	t.Run("in another role", func(t *testing.T) {
		h := newManualHost(t, variants{"shared": shared})
		login := h.grant("alice", "db-login", 600)
		other := h.give(h.d.Extension(login, 900, h.d.Keys["alice"],
			func(r *statement.Request) {
				r.Role = "shared"
				r.At = r.Created
			}, "bob"))
		h.wantSession(sudo, h.shell("postgres", login), login, other)
	})
	t.Run("after a gap", func(t *testing.T) {
		h := newManualHost(t, variants{"shared": shared})
		login := h.grant("alice", "shared", 600)
		p := h.process(hosttest.PostgresUID, "sudo -u postgres id")
		h.wantSession(h.loginWith("postgres", login), p, login)
		extension := h.extend(login, 300)
		other := h.give(h.d.Extension(login, 900, h.d.Keys["alice"], func(r *statement.Request) { r.At++ }, "bob"))
		h.pass(602 * time.Second)
		h.wantSession(sudo, p, extension, other)
	})
}

func TestSudoRunEndsWithTheGrantsThatGiveItsCallerGroups(t *testing.T) {
	h := newManualHost(t, variants{"www": withGroup,
		"both": func(r *policy.Role) { r.Groups = []policy.UnixGroup{"logs"} }})
	www := h.grant("alice", "www", 600)
	both := h.grant("alice", "both", 900)
	h.wantSession(sudoAccount("alice"), h.process(hosttest.AliceUID, "sudo -u postgres id"), www, both)
	h.wantSession(sudoOpen("alice", "postgres"), h.process(hosttest.AliceUID, "sudo -u postgres id"), www, both)
}

func TestAccountBlockedByFindingIsRefusedForLoginAndSudo(t *testing.T) {
	h := newManualHost(t, nil)
	admin := h.grant("alice", "db-admin", 600)
	h.SetFindings([]finding.Finding{{Where: "postgres", Kind: "widens", Withholds: finding.Parts(finding.OneAccount)}})
	h.wantRefusal(h.loginWith("postgres", admin), h.process(0, "sshd"), "account is blocked")
	h.wantRefusal(sudoOpen("alice", "postgres"), h.process(hosttest.AliceUID, "sudo id"), "account is blocked")
	h.wantRefusal(sudoOpen("alice", "erin"), h.process(hosttest.AliceUID, "sudo id"), "running commands as")
	if got := h.wantSession(sudoAccount("alice"), h.process(hosttest.AliceUID, "sudo id"), admin); got.RunAs != "root" {
		t.Errorf("%+v", got)
	}
}

func TestOnlyServiceAccountsCanBeExemptFromNeedingGrantForSudo(t *testing.T) {
	h := newManualHost(t, variants{"as-zoe": withRule("zoe", policy.All),
		"www": func(r *policy.Role) { r.Accounts = []statement.Account{"www"} },
		"elsewhere": func(r *policy.Role) {
			r.Hosts.Labels = map[string]string{"tier": "web"}
			r.Accounts = []statement.Account{"backup"}
		}})
	h.config.Exempt = func() []statement.Account { return []statement.Account{"backup", "alice", "postgres", "zoe"} }
	if !h.isGrantOnly("www") {
		t.Error("an account that a role only logs in to needs no grant")
	}
	for _, account := range h.config.Exempt() {
		p := h.process(hosttest.Accounts[account], "sudo id")
		for _, q := range []wire.Question{sudoAccount(string(account)), sudoOpen(string(account), "root")} {
			if got, _ := h.ask(q, p); got.Allow != (account == "backup") {
				t.Errorf("%+v: %+v", q, got)
			}
		}
	}
}

func TestSudoIsRefusedUntilTheRulesOfAnEndedGrantAreGone(t *testing.T) {
	h := newManualHost(t, nil)
	admin := h.grant("alice", "db-admin", 600)
	root := h.grant("alice", "root", 900)
	h.revoke(root)
	waiting := h.process(hosttest.AliceUID, "sudo id")
	h.wantRefusal(sudoAccount("alice"), waiting, "still being removed")
	h.step()
	h.wantRefusal(sudoAccount("alice"), waiting, "rules changed after this process started")
	h.wantSession(sudoAccount("alice"), h.process(hosttest.AliceUID, "sudo id"), admin)

	h.revoke(h.grant("alice", "db-admin", 700)) // it has no rule that the first one lacks
	h.wantSession(sudoAccount("alice"), h.process(hosttest.AliceUID, "sudo id"), admin)
}

func TestSudoMatchesCallerToGrantByUIDNotAccountName(t *testing.T) {
	h := newManualHost(t, nil)
	admin := h.grant("alice", "db-admin", 600)
	h.config.Lookup = func(a statement.Account) (uint32, error) {
		if a == "a.smith" {
			a = "alice"
		}
		return hosttest.LookupUID(a)
	}
	wait.For(t, "the index has the uid", func() bool { return h.openGrants.lookups.Load() == 0 })
	h.wantSession(sudoAccount("a.smith"), h.process(hosttest.AliceUID, "sudo id"), admin)
	h.config.Lookup = func(a statement.Account) (uint32, error) {
		if a == "alice" {
			return hosttest.AliceUID, system.ErrNoAccount
		}
		return hosttest.AliceUID, nil
	}
	h.wantRefusal(sudoAccount("a.smith"), h.process(hosttest.AliceUID, "sudo id"), "no active grant")
}

func TestSudoIsRefusedIfCallerNameAndRealUIDDoNotMatch(t *testing.T) {
	h := newManualHost(t, nil)
	h.grant("alice", "db-admin", 600)
	for _, c := range []struct {
		name string
		uid  uint32
		why  string
	}{{"alice", hosttest.ErinUID, "real uid is"}, {"toor", 0, "do not apply to uid 0"}, {"mallory", 0, "unknown account"}} {
		p := h.process(c.uid, "sudo id")
		h.wantRefusal(sudoAccount(c.name), p, c.why)
		h.wantRefusal(sudoOpen(c.name, "root"), p, c.why)
	}
	_, invalid := statement.ParseAccount("#0")
	h.wantRefusal(sudoAccount("#0"), h.process(0, "sudo id"), invalid.Error())
}

func TestGrantAllowsLoginButNotSudoIfSudoersFileCannotBeWritten(t *testing.T) {
	h := newManualHost(t, nil)
	h.sudo.Store(&sudoers.Tools{Visudo: "/bin/false"})
	h.shell("postgres", h.grant("alice", "db-admin", 600))
	h.wantRefusal(sudoAccount("alice"), h.process(hosttest.AliceUID, "sudo id"), "still setting up")
}

func TestSessionIsRefusedIfGrantExpiresWhileItStarts(t *testing.T) {
	h := newManualHost(t, nil)
	g, _ := h.ledger.Lookup(h.grant("alice", "db-admin", 600).Stem())
	h.m.Clock.Pass(h.clock.Remaining(h.windows.find(g.Stem).end))
	p := h.process(0, "sshd")
	if h.moveIntoUnit([]ledger.Grant{g}, system.Session{Process: system.Process{PID: p.PID}}, p).allow {
		t.Error("it started")
	}
}

func TestRightToLogInCountsAsLostEvenIfSudoToThatAccountRemains(t *testing.T) {
	if len(missing([]right{{as: "postgres"}}, []right{{"postgres", policy.All}})) == 0 {
		t.Error("a login would outlive the revision that takes it away")
	}
}

func TestSharedAccountSudoIsRefusedIfAnotherUserHasWiderRules(t *testing.T) {
	h := newManualHost(t, variants{"shared": func(r *policy.Role) { r.SudoFrom = "postgres" }})
	shell := h.shell("postgres", h.grant("alice", "shared", 600))
	erins := h.grant("erin", "shared", 600)
	w := h.windows.find(erins.Stem())
	wider := *w.open // as between a revision and the loop's next round
	wider.grant.Sudo = []policy.SudoRule{{As: "root", Commands: []policy.Command{policy.All}}}
	w.setOpen(&wider)
	h.wantRefusal(sudoAccount("postgres"), shell, "another user's grant")
}

func TestSudoIsRefusedInASessionStartedBeforeTheUsersKeyWasBlocked(t *testing.T) {
	h := newManualHost(t, nil)
	old := h.process(hosttest.AliceUID, "sudo id")
	h.block(h.d, "alice")
	h.wantRefusal(sudoAccount("alice"), old, "started before the block")
}

func TestSudoToAnInvalidAccountNameIsRefusedEvenWithFullRoot(t *testing.T) {
	h := newManualHost(t, nil)
	root := h.grant("alice", "root", 600)
	sudo := h.process(hosttest.AliceUID, "sudo -u #0 id")

	if got := h.wantSession(sudoAccount("alice"), sudo, root); got.RunAs != "root" {
		t.Errorf("sudo may run as %q without another question, want only root", got.RunAs)
	}
	h.wantRefusal(sudoOpen("alice", "#0"), sudo, "running commands as")
}

func TestSudoRunIsAttributedToSpecificGrantBeforeFullRootGrant(t *testing.T) {
	h := newManualHost(t, variants{"dba": withRule("postgres", policy.All)})
	root := h.grant("alice", "root", 600)
	dba := h.grant("alice", "dba", 900)

	_, run := h.ask(sudoOpen("alice", "postgres"), h.process(hosttest.AliceUID, "sudo --unknown"))
	if want := []broker.Stem{dba.Stem(), root.Stem()}; !slices.Equal(run.Grants, want) {
		t.Errorf("the run is reported under %v, want %v", run.Grants, want)
	}
}

func TestSudoRunWithGroupFlagIsAttributedToFullRootGrant(t *testing.T) {
	for _, cmdline := range []string{"sudo -u postgres -g shadow cat /etc/shadow", "sudo -u postgres --gr=disk dd", "sudo -u postgres -ngdisk dd"} {
		h := newManualHost(t, variants{"dba": withRule("postgres", policy.All)})
		root := h.grant("alice", "root", 600)
		h.grant("alice", "dba", 900)
		if _, run := h.ask(sudoOpen("alice", "postgres"), h.process(hosttest.AliceUID, cmdline)); run.AllowedBy() != root.Stem() {
			t.Errorf("%s is reported under a grant that does not allow it", cmdline)
		}
	}
}
