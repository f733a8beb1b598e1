//go:build root

package agent

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

// changeDBAdmin returns the deployment's next revision, in which edit has changed the role db-admin.
func changeDBAdmin(d *brokertest.Deployment, edit func(*policy.Role)) policy.Chain {
	return hosttest.NextRevision(d, func(doc *policy.Document) {
		doc.Roles = maps.Clone(doc.Roles)
		role := doc.Roles["db-admin"]
		role.Sudo = slices.Clone(role.Sudo)
		edit(&role)
		doc.Roles["db-admin"] = role
	})
}

// Attack: a revision takes a right that somebody uses out of a role, and leaves the role. What may have begun by that
// right ends, whether the agent is alive or dead at that moment, and the rest of the grant goes on.
func TestThreat_SessionsEndWhenPolicyRemovesTheirRights(t *testing.T) {
	t.Parallel()
	for sentence, c := range map[string]struct {
		edit func(*policy.Role)
		ends []string
	}{
		"an account of sudo's": {func(r *policy.Role) { r.Sudo = r.Sudo[1:] }, []string{"sudo as postgres"}},
		"a command of several": {func(r *policy.Role) { r.Sudo[1].Commands = []policy.Command{"/usr/bin/id"} },
			[]string{"sudo as root"}},
		"an account of sshd's": {func(r *policy.Role) { r.Accounts = []statement.Account{"deploy"} },
			[]string{"login"}},
		"nothing, and adds one": {func(r *policy.Role) { r.Sudo[1].Commands = []policy.Command{policy.All} }, nil},
	} {
		for _, dead := range []bool{false, true} {
			t.Run(sentence+map[bool]string{true: ", told to the next agent"}[dead], func(t *testing.T) {
				key := brokertest.Key(t)
				deployment := brokertest.New(t, nil)
				m := newMachine(t, deployment)
				m.Enforce()
				d := deployment.Dossier("alice", "db-admin", "db1", 600, key, "bob")
				m.StoreGrant(d)
				x := &grantHost{t: t, deployment: deployment, first: d, serving: m.serve()}
				x.settle()
				runs := map[string]*hosttest.Caller{"sudo as postgres": x.startSudoRun("alice", hosttest.AliceUID),
					"sudo as root": hosttest.NewCaller(t, hosttest.AliceUID, 0), "login": hosttest.NewCaller(t, 0, 0)}
				runs["sudo as root"].Ask(x.pam, sudoAccount("alice"))
				runs["sudo as root"].BeginSession("root")
				line := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(deployment.Certificate(d, key, nil))))
				if got := runs["login"].Ask(x.pam, &wire.Open{Service: "sshd", User: "postgres",
					AuthInfo: "publickey " + line}); !got.Allow {
					t.Fatalf("%+v", got)
				}
				wait.For(t, "all have begun", func() bool {
					return len(x.sessions.filter(func(s system.Session) bool { return !s.IsPending() })) == len(runs)
				})
				chain := changeDBAdmin(deployment, c.edit)
				if dead {
					x.restart(func() { x.must(m.AgentDir().PutPolicy(chain)) })
				} else {
					x.must(x.takePolicy(chain.Proofs()[1]))
				}
				wait.For(t, "what runs is held to the revision", func() bool {
					return x.readCheckedRevision() == chain.Ref()
				})
				for what, run := range runs {
					x.wantAlive(run, !slices.Contains(c.ends, what))
				}
				x.waitPresent(d, true)
				x.startSudoRun("alice", hosttest.AliceUID)
			})
		}
	}
}

// What goes on under an extension loses its rights too, though its own grant lapsed before the revision.
func TestThreat_ExtendedSessionsEndWhenPolicyRemovesTheirRights(t *testing.T) {
	x := newGrantHost(t, nil)
	second := x.extension(x.first, nil)
	x.takeGrants(second)
	x.passSeconds(700)
	x.wantAlive(x.runs, true)
	x.must(x.takePolicy(changeDBAdmin(x.deployment, func(r *policy.Role) { r.Sudo = r.Sudo[1:] }).Proofs()[1]))
	x.wantAlive(x.runs, false)
	x.waitPresent(second, true)
}

func TestRoleChangeAffectsOnlySessionsThatMayUseRemovedRight(t *testing.T) {
	const psql, id policy.Command = "/usr/bin/psql", "/usr/bin/id"
	role := func(as statement.Account, commands ...policy.Command) policy.Role {
		return policy.Role{Accounts: []statement.Account{as}, Sudo: []policy.SudoRule{{As: as, Commands: commands}}}
	}
	login := system.Session{Account: "postgres"}
	sudo := system.Session{Caller: "alice", Account: "postgres"}
	waits := system.Session{Caller: "alice"}
	for sentence, c := range map[string]struct {
		s           system.Session
		before, now []policy.Role
		gone        bool
	}{
		"the same": {sudo, []policy.Role{role("postgres", psql)},
			[]policy.Role{role("postgres", psql)}, false},
		"one command less": {sudo, []policy.Role{role("postgres", psql, id)},
			[]policy.Role{role("postgres", id)}, true},
		"one command for all": {sudo, []policy.Role{role("postgres", policy.All)},
			[]policy.Role{role("postgres", psql)}, true},
		"all commands for one": {sudo, []policy.Role{role("postgres", psql)},
			[]policy.Role{role("postgres", policy.All)}, false},
		"one less of another account": {sudo, []policy.Role{role("root", psql, id), role("postgres", id)},
			[]policy.Role{role("root", id), role("postgres", id)}, false},
		"one less, and sudo has not said as whom": {waits, []policy.Role{role("root", psql, id)},
			[]policy.Role{role("root", id)}, true},
		"another of its grants gives it": {sudo, []policy.Role{role("postgres", psql), role("postgres", psql)},
			[]policy.Role{role("root"), role("postgres", psql)}, false},
		"another of its grants gives less": {sudo,
			[]policy.Role{role("postgres", policy.All), role("postgres", psql)},
			[]policy.Role{role("root"), role("postgres", psql)}, true},
		"a login, and a command less": {login, []policy.Role{role("postgres", psql)},
			[]policy.Role{role("postgres")}, false},
		"a login as an account no more": {login, []policy.Role{role("postgres", psql)},
			[]policy.Role{role("root", psql)}, true},
		"a login to an account of one's own": {system.Session{Account: "alice"},
			[]policy.Role{role("postgres", psql)}, []policy.Role{role("root", psql)}, false},
	} {
		if got := losesRight(c.s, c.before, c.now); got != c.gone {
			t.Errorf("%s: gone %v, want %v", sentence, got, c.gone)
		}
	}
}
