package inprocess

import (
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
)

// A table cuts long lines. The risks of a request stand before its reason, so a long reason does not hide them.
func TestThreat_LongReasonCannotHideRiskWarningsFromApprover(t *testing.T) {
	o := startHostileBroker(t, realIdentity)
	o.approvers = nil
	o.filed = []statement.Proof{o.request("alice", func(r *statement.Request) {
		r.Reason = strings.Repeat("the replica lags, ", 50)
	})}
	o.showRequest = func(d broker.Dossier) any {
		view := o.view(d)
		view.First = true
		view.Unusual = true
		return view
	}
	out, stderr, code := o.user("bob").Run("inbox")
	for _, want := range []string{"new to this role", "unusual hour", "unverified", "the replica"} {
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("exit %d, want %q in\n%s%s", code, want, out, stderr)
		}
	}
}

// The broker hides from an auditor who is privileged without a grant.
func TestThreat_CompromisedBrokerCannotHideStandingPrivilege(t *testing.T) {
	o := startHostileBroker(t, realIdentity)
	frank := o.user("frank")
	says := func(name, by statement.HostName, items ...string) *statement.Proof {
		return o.report(name, o.machines[by], statement.Report{What: statement.HostPrivileges, Items: items})
	}
	ready := o.report("web1", o.machines["web1"], statement.Report{What: statement.HostReady,
		Mode: statement.Enforcing, Version: "0.6.0"})
	db1 := api.HostReport{Host: "db1", StandingPrivilege: says("db1", "db1")}
	head := o.head("dave", statement.KindReport)
	head.Person = ""
	head.Host = "web1"
	head.Created = head.Created.Add(-3 * statement.Day)
	silent := o.sign(statement.Report{Head: head, Sequence: 1, What: statement.HostPrivileges, Service: "pim-hostd",
		At: head.Created.Add(300 * statement.Day)}, o.machines["web1"])
	for name, try := range map[string]struct {
		shown []api.HostReport
		want  string // in the output; "": exit code 0
	}{
		"what the hosts reported": {[]api.HostReport{db1,
			{Host: "web1", Readiness: ready, StandingPrivilege: says("web1", "web1")}}, ""},
		"a privilege": {[]api.HostReport{db1,
			{Host: "web1", StandingPrivilege: says("web1", "web1", "uid 0: toor: x")}}, "1 standing privilege"},
		"another host's report": {[]api.HostReport{db1, {Host: "web1", StandingPrivilege: says("db1", "db1")}},
			"another machine signed it"},
		"in the other host's name": {[]api.HostReport{db1, {Host: "web1", StandingPrivilege: says("web1", "db1")}},
			"another machine signed it"},
		"another kind of report": {[]api.HostReport{db1, {Host: "web1", StandingPrivilege: ready}},
			"it is another kind of report"},
		"one host fewer": {[]api.HostReport{db1}, "the broker sent no report from web1"},
		"an old report dated in the future": {[]api.HostReport{db1,
			{Host: "web1", StandingPrivilege: &silent}}, "web1 last reported its standing privileges"},
		"a host without a report": {[]api.HostReport{db1, {Host: "web1"}},
			"web1 has never reported"},
	} {
		t.Run(name, func(t *testing.T) {
			o.standing = try.shown
			out, stderr, code := frank.Run("audit", "standing", "--check")
			if (code == 0) != (try.want == "") || !strings.Contains(out+stderr, try.want) {
				t.Errorf("exit %d, want %q in\n%s%s", code, try.want, out, stderr)
			}
		})
	}
}

// The broker says that a host is ready, and the host reported that it is not.
func TestThreat_CompromisedBrokerCannotHideHostFinding(t *testing.T) {
	o := startHostileBroker(t, realIdentity)
	frank := o.user("frank")
	o.standing = []api.HostReport{{Host: "db1", Readiness: o.report("db1", o.machines["db1"],
		statement.Report{What: statement.HostReady, Mode: statement.Observing, Version: "0.6.0",
			Items: []string{"sshd: UsePAM: no"}})}}
	out, stderr, code := frank.Run("host", "show", "db1")
	if code != 0 || !strings.Contains(out, "UsePAM") || !strings.Contains(out, "observing") ||
		!strings.Contains(out, "no: silent") {
		t.Errorf("exit %d\n%s%s", code, out, stderr)
	}

	// A state is not signed. It may be newer than the report, so what it lacks is only a warning.
	o.states = []api.HostStateView{{Host: "db1", State: hoststate.State{Mode: statement.Enforcing}}}
	out, stderr, code = frank.Run("host", "show", "db1")
	if code != 0 || !strings.Contains(stderr, "UsePAM") || !strings.Contains(stderr, "its mode was observing") {
		t.Errorf("a state that says ready: exit %d\n%s%s", code, out, stderr)
	}

	// Brokers keep no state of a host that has long been silent, and only count its findings.
	o.states[0].Silent = true
	o.states[0].State = hoststate.State{Mode: statement.Observing, More: 1,
		Findings: []hoststate.Finding{hoststate.Silent("it is connected to no broker")}}
	out, stderr, code = frank.Run("host", "show", "db1")
	if code != 0 || !strings.Contains(out, "UsePAM") || strings.Contains(out, "1 more") ||
		strings.Contains(stderr, "signed") {
		t.Errorf("a silent host: exit %d\n%s%s", code, out, stderr)
	}
}

// Root on web1 reports a command under alice's grant on db1.
func TestThreat_ReportFromHostOutsideGrantIsFlagged(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	frank := s.user("frank")
	dir := filepath.Join(t.TempDir(), "copy")
	b := s.newAuditLog()
	stem := b.state.RequestsAt("db1")[0].ID.Stem()
	b.file(*s.report("web1", s.machines["web1"], statement.Report{What: statement.CommandRan, Service: "sudo",
		Grant: string(stem.Grant()), Account: "root",
		Command: "/usr/bin/shred /dev/sda"}))
	b.publish(dir, s.log)
	out, stderr, code := frank.Run("audit", "show", string(stem.Request()), "--dir", dir)
	if code != 8 || !strings.Contains(out, "web1 is not covered by it, but reported: sudo ran: /usr/bin/shred") {
		t.Errorf("exit %d\n%s%s", code, out, stderr)
	}
}

// Another machine gets the name db1 after alice's request, and reports a command under her grant.
func TestThreat_ReportFromHostEnrolledAfterRequestIsFlagged(t *testing.T) {
	o := startHostileBroker(t, realIdentity)
	o.filed = []statement.Proof{o.request("alice", func(*statement.Request) {})}
	alice := o.user("alice")
	id := string(o.lastRequest().Stem().Grant())
	for _, isReplaced := range []bool{false, true} {
		if isReplaced {
			o.hosts = []statement.Proof{o.enrolNewer("db1")}
		}
		o.activity = []statement.Proof{*o.report("db1", o.machines["db1"], statement.Report{What: statement.CommandRan,
			Service: "sudo", Grant: id, Account: "root", Command: "/usr/bin/shred"})}
		out, stderr, code := alice.Run("show", id)
		if code != 0 || strings.Contains(out, "shred") == isReplaced ||
			strings.Contains(stderr, "before an operator enrolled") != isReplaced {
			t.Errorf("replaced: %v, exit %d\n%s%s", isReplaced, code, out, stderr)
		}
	}
}

// A role gives only a group whose members can become root. Approvers see that.
func TestThreat_ApproverIsWarnedOfRootEquivalentGroup(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	next, err := s.chain.Advance(s.revise(s.chain, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.Accounts = nil
		role.Sudo = nil
		role.Groups = []policy.UnixGroup{"docker", "www-data"}
		role.RootEquivalent = true
		doc.Roles = maps.Clone(doc.Roles)
		doc.Roles["db-admin"] = role
	}))
	s.must(err)
	s.chain = next
	shown := s.card(func(*statement.Request) {})
	for _, want := range []string{"group docker, which is equivalent to root", "group www-data"} {
		if !strings.Contains(shown, want) {
			t.Errorf("want %q in\n%s", want, shown)
		}
	}
}
