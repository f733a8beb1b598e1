package broker_test

import (
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// proveCommand builds and verifies the grant proof of alice's db-admin request for one command. The zero command
// requests a shell.
func (dep *deployment) proveCommand(c statement.Command, approvers ...statement.Person) (broker.Grant, error) {
	d := dep.dossier(dep.signEditedRequest(key("alice"), dep.draftRequest("alice", "db-admin", "db1"),
		func(r *statement.Request) { r.Command = c }))
	for _, approver := range approvers {
		d.Decisions = append(d.Decisions, dep.signApproval(approver, d.Request))
	}
	return broker.Prove(dep.Chain, d)
}

var uptime = statement.Command{Account: "postgres", Text: "uptime"}

func TestSingleCommandGrantGivesOneLoginAndNoOtherPrivileges(t *testing.T) {
	dep := newDeployment(t)
	dep.revise(changeRole("db-admin", func(r *policy.Role) {
		r.Accounts = []statement.Account{"backup", "postgres"}
		r.OwnAccount = policy.OwnAccountOpen
		r.SudoFrom = "postgres"
		r.Groups = []policy.UnixGroup{"docker"}
		r.RootEquivalent = true
		r.Permit = []policy.Permission{policy.PortForwarding}
	}))
	g, err := dep.proveCommand(uptime, "bob")
	if err != nil || g.Command != "uptime" || !slices.Equal(g.Logins(), []statement.Account{"postgres"}) ||
		len(g.Sudo)+len(g.Groups)+len(g.Permit) > 0 || g.SudoFrom != "" || g.RootEquivalent {
		t.Errorf("got %+v, %v", g, err)
	}
	shell, err := dep.proveCommand(statement.Command{}, "bob")
	if err != nil || shell.Command != "" || len(shell.Logins()) != 3 || len(shell.Sudo) == 0 {
		t.Errorf("a shell under the same role: got %+v, %v", shell, err)
	}

	if _, err := dep.proveCommand(uptime); codeOf(err) != "approvals-missing" {
		t.Errorf("without an approval: got %v", err)
	}
	for _, account := range []statement.Account{"root", "alice"} {
		if _, err := dep.proveCommand(statement.Command{Account: account, Text: "id"}, "bob"); codeOf(err) != "command-account-other" {
			t.Errorf("as %s: got %v", account, err)
		}
	}
}

func TestRoleLimitedToSingleCommandsGivesNoShell(t *testing.T) {
	dep := newDeployment(t)
	dep.revise(changeRole("db-admin", func(r *policy.Role) {
		r.Sudo = nil
		r.CommandsOnly = true
	}))
	if _, err := dep.proveCommand(statement.Command{}, "bob"); codeOf(err) != "command-required" {
		t.Errorf("a shell: got %v", err)
	}
	if _, err := dep.proveCommand(uptime, "bob"); err != nil {
		t.Errorf("a command: got %v", err)
	}
}
