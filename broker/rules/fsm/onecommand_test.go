package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// signCommand has alice request one command as postgres on db1.
func (dep *deployment) signCommand(text string) statement.Proof {
	dep.t.Helper()
	return dep.signRequestWith(func(r *statement.Request) { r.Command = statement.Command{Account: "postgres", Text: text} })
}

// A broker of 0.6.0 could not read an event that contains such a request.
func TestSingleCommandRequestIsRefusedAndNotLoggedUnderOldRules(t *testing.T) {
	dep := newDeploymentUnder(t, 9)
	d, err := dep.file(dep.signCommand("uptime"))
	if err == nil || broker.ReasonOf(err).Code != "rules-too-old" || len(d.Events) > 0 {
		t.Errorf("got %v and the events %v", err, kinds(d.Events))
	}
	dep.accept(dep.signRequest("alice", "db-admin", "db1"))

	dep = newDeploymentUnder(t, 10)
	dep.accept(dep.signCommand("uptime"))
}

func TestCommandRequestIsDuplicateOnlyWithSameAccountAndCommand(t *testing.T) {
	dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) { r.Accounts = []statement.Account{"backup", "postgres"} })
	dep.accept(dep.signCommand("uptime"))
	dep.accept(dep.signCommand("uptime -p"))
	dep.accept(dep.signRequestWith(func(r *statement.Request) { r.Command = statement.Command{Account: "backup", Text: "uptime"} }))
	dep.accept(dep.signRequest("alice", "db-admin", "db1"))
	dep.refuse(broker.Conflict, dep.signCommand("uptime"))
	dep.reload()
	dep.refuse(broker.Conflict, dep.signCommand("uptime -p"))
}

func (dep *deployment) signInput(input string) statement.Proof {
	dep.t.Helper()
	return dep.signRequestWith(func(r *statement.Request) {
		r.Command = statement.Command{Account: "postgres", Text: "sh", Input: input}
	})
}

func TestInputNeedsRules11AndAHostOf080(t *testing.T) {
	dep := newDeploymentUnder(t, 10)
	if d, err := dep.file(dep.signInput("id")); broker.ReasonOf(err).Code != "rules-too-old" || len(d.Events) > 0 {
		t.Errorf("got %v and the events %v", err, kinds(d.Events))
	}

	dep = newDeployment(t)
	reportVersion := func(version string) {
		dep.accept(dep.signReport("db1", statement.Report{What: statement.HostReady, Service: "pim-hostd", Mode: statement.Enforcing, Version: version}))
	}
	reportVersion("0.7.0")
	dep.refuseWith("input-host-too-old", dep.signInput("id"))
	reportVersion("0.8.0")
	dep.accept(dep.signInput("id"))
}

func TestDifferentInputIsADifferentRequest(t *testing.T) {
	dep := newDeployment(t)
	for _, input := range []string{"", "id", "id\n"} {
		dep.accept(dep.signInput(input))
	}
	dep.reload()
	dep.refuse(broker.Conflict, dep.signInput("id"))
}

func TestSingleCommandGrantCannotBeExtended(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signCommand("uptime")
	dep.fileAndApprove(p, "bob")
	dep.refuseWith("command-not-extended", dep.signExtension(p))
}

func TestSingleCommandRequestIsRefusedIfHostCannotEnforceIt(t *testing.T) {
	for _, c := range []struct {
		version string
		mode    statement.Mode
		want    broker.Code
	}{
		{"0.6.0", statement.Enforcing, "command-host-too-old"},
		{"0.5.1", statement.Observing, "command-host-too-old"},
		{"0.7.0", statement.Observing, "command-host-observes"},
		{"0.7.0", statement.Enforcing, ""},
		{"0.10.0", statement.Enforcing, ""},
		{"10.6.0", statement.Enforcing, ""},
	} {
		t.Run(c.version+" "+string(c.mode), func(t *testing.T) {
			dep := newDeployment(t)
			dep.accept(dep.signReport("db1",
				statement.Report{What: statement.HostReady, Service: "pim-hostd", Mode: c.mode, Version: c.version}))
			dep.accept(dep.signRequest("alice", "db-admin", "db1"))
			if c.want == "" {
				dep.accept(dep.signCommand("uptime"))
			} else {
				dep.refuseWith(c.want, dep.signCommand("uptime"))
			}
		})
	}
}

// If a snapshot lost the command, brokers would show a shell, and issue its certificate.
func TestSnapshotKeepsCommandOfSingleCommandGrant(t *testing.T) {
	dep := newDeployment(t)
	granted := dep.signCommand("uptime")
	dep.fileAndApprove(granted, "bob")
	pending := dep.signCommand("id")
	dep.accept(pending)
	dep.reload()
	dep.accept(dep.signApproval("bob", pending))
	for text, p := range map[string]statement.Proof{"uptime": granted, "id": pending} {
		if r := dep.requestOf(p); r.Body.Command.Text != text || r.Grant.Command != text || len(r.Grant.Sudo) > 0 {
			t.Errorf("%s: got the request for %+v and the grant %+v", text, r.Body.Command, r.Grant)
		}
	}
}
