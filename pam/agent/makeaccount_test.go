//go:build root

package agent

import (
	"fmt"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/hosttest/mounttest"
	"pim-ssh/pam/hosttest/ostest"
)

// creatingHost is a host that creates accounts with the real tools, in a private /etc and /home.
type creatingHost struct {
	*manualHost
	files   *ostest.OS
	corp    *brokertest.Provider
	loginAt statement.Time
	checks  map[broker.Stem]claimCheck
}

// newCreatingHost reruns the calling test in a mount namespace. It returns nil in the outer test, which must then
// return at once.
func newCreatingHost(t *testing.T) *creatingHost {
	if !mounttest.InNamespace(t) {
		return nil
	}
	h := &creatingHost{files: &ostest.OS{T: t}, corp: brokertest.NewProvider(t, "corp"), loginAt: brokertest.Now() - 20}
	m := newMachine(t, brokertest.New(t, func(doc *policy.Document) {
		h.corp.AddTo(doc)
		issuer := doc.Issuers["corp"]
		role := doc.Roles["db-admin"]
		issuer.Account = "login"
		role.Eligible = []policy.Name{"corp:dba"}
		role.OwnAccount = policy.OwnAccountCreate
		role.Sudo = nil
		doc.Issuers["corp"] = issuer
		doc.Roles["db-admin"] = role
	}))
	m.Enforce()
	m.Clock.Stop()
	h.manualHost = &manualHost{m.startAgent(), t, m, m.Deployment}
	h.files.Cover("/etc", "/home")
	for _, name := range []string{"passwd", "shadow", "group", "login.defs", "nsswitch.conf", "skel/.profile"} {
		h.files.Write("/etc/"+name, "")
	}
	h.config.Names.Getent = "/usr/bin/getent"
	h.config.OwnAccounts = accounts.Maker{Files: accounts.Machine, Homes: "/home",
		NameService: accounts.NameService{Switch: "/etc/nsswitch.conf", SSSD: "/etc/sssd"}}
	return h
}

// claim gives the host a grant for a new SSO login, whose ID token names account as the user's Unix account.
func (h *creatingHost) claim(user, account string) broker.Dossier {
	key := brokertest.Key(h.t)
	person := statement.Person(user + "@corp")
	h.loginAt++
	subject := fmt.Sprint(user, os.Getpid()) // make the uid unique, or usermod would see a parallel test's processes
	h.d.SignedIn(person, key, h.corp.SignIn(h.d.Chain.Deployment(), user, key,
		brokertest.Claims{"sub": subject, "groups": "dba", "login": account, "auth_time": int64(h.loginAt)}))
	d := h.give(hosttest.DBAdminGrant(person, "db1")(h.d))
	h.checkAfter(0)
	h.step()
	return d
}

func (h *creatingHost) checkAfter(pause time.Duration) {
	for stem, check := range h.checks {
		check.nextAt -= pause
		h.checks[stem] = check
	}
	h.checks = h.checkDueClaims(h.t.Context(), h.checks)
}

func (h *creatingHost) wantAccount(d broker.Dossier, want statement.Account) {
	h.t.Helper()
	if got := h.grantOf(d).Account; got != want {
		h.t.Errorf("the grant has the account %q, want %q\n%s", got, want, h.m.Log)
	}
}

func TestOlderGrantLosesAccountWhenSSOUserIsRenamed(t *testing.T) {
	h := newCreatingHost(t)
	if h == nil {
		return
	}
	old := h.claim("zoe", "zoe")
	renamed := h.claim("zoe", "Zoe")
	h.wantAccount(old, "")
	h.checkAfter(0)
	h.wantLogged("more recent SSO login", 1)
	h.wantAccount(old, "")
	h.wantAccount(renamed, "Zoe")

	h.wantAccount(h.claim("zoe", "BACKUP"), "") // exempt in host.yaml
	h.wantAccount(h.claim("zoe", "docker"), "")
	h.wantAccount(renamed, "Zoe")
	h.config.Exempt = func() []statement.Account { return []statement.Account{"Zoe"} }
	h.wantAccount(h.claim("zoe", "jones"), "")
	h.wantLogged("the policy or host.yaml names it", 1)
	h.wantAccount(h.claim("yann", "Zoe"), "")
	h.wantLogged("yann@corp cannot use the account Zoe: the account Zoe is", 1)
}

func TestAccountNameIsReassignedOnlyAfterPreviousOwnersGrantsEnd(t *testing.T) {
	h := newCreatingHost(t)
	if h == nil {
		return
	}
	h.claim("wanda", "wanda")
	leaver := h.claim("zoe", "zoe")
	newcomer := h.claim("yann", "zoe")
	h.wantAccount(leaver, "zoe")
	h.wantAccount(newcomer, "")

	window := h.windowFilePath(leaver.Stem())
	h.must(os.Rename(window, window+"~")) // as if it had not opened yet
	h.checkAfter(refusedClaimPause)
	h.wantAccount(newcomer, "")
	h.must(os.Rename(window+"~", window))

	h.revoke(leaver)
	h.checkAfter(refusedClaimPause)
	h.wantAccount(newcomer, "")
	h.step()
	h.checkAfter(refusedClaimPause)
	h.wantAccount(newcomer, "zoe")
}

func TestAccountNameStaysReservedUntilInvalidatedGrantIsRemoved(t *testing.T) {
	h := newCreatingHost(t)
	if h == nil {
		return
	}
	h.claim("zoe", "zoe")
	chain := changeDBAdmin(h.d, func(r *policy.Role) { r.Eligible = []policy.Name{"alice"} })
	h.must(h.takePolicy(chain.Proofs()[1]))
	if h.checkNameIsUnused(broker.Grant{Account: "zoe"}) == nil {
		t.Error("the name is free while the grant is on the machine")
	}
	h.step()
	h.must(h.checkNameIsUnused(broker.Grant{Account: "zoe"}))
}

func TestAccountWithoutAHomeWorksAndIsRepaired(t *testing.T) {
	h := newCreatingHost(t)
	if h == nil {
		return
	}
	h.files.Freeze("/home")
	d := h.claim("zoe", "zoe")
	h.checkAfter(refusedClaimPause)
	h.wantAccount(d, "zoe")
	h.must(unix.Unmount("/home", 0))
	h.checkAfter(refusedClaimPause)
	if !h.files.Exists("/home/zoe/.profile") {
		t.Errorf("it has no home\n%s", h.m.Log)
	}
	h.files.Freeze(accounts.Machine.Bindings) // another repair would fail
	h.checkAfter(acceptedClaimPause)
	h.wantLogged("cannot repair", 1)
}
