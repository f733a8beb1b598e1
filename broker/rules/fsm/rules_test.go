package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestRaftCommandForAnotherRulesVersionIsNotApplied(t *testing.T) {
	ask := func(dep *deployment) statement.Proof { return dep.signRequest("alice", "web-deploy", "web1") }
	next := func(dep *deployment) statement.Proof { return dep.signRulesRaise("dave", event.Rules+1) }
	cases := map[string]struct {
		make  func(dep *deployment) statement.Proof
		rules int
		stops bool
		kind  broker.Kind // "": taken, unless it stops
	}{
		"those in force":                       {ask, event.Rules, false, ""},
		"older ones":                           {ask, event.Rules - 1, false, broker.Unavailable},
		"none":                                 {ask, 0, false, broker.Unavailable},
		"rules this build does not know":       {ask, event.Rules + 1, true, ""},
		"a raise to rules this build does not": {next, event.Rules + 1, true, ""},
		"a raise by a leader that does not know them": {next, event.Rules, false, broker.Conflict},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			dep := newFourBrokers(t)
			command := dep.command(c.make(dep))
			command.Rules = c.rules
			before := dep.state.Digest()
			d, err := dep.apply(command)
			if MustStop(err) != c.stops || c.stops != errors.Is(err, event.ErrUnknownVersion) || (!c.stops &&
				broker.KindOf(err) != c.kind) {
				t.Errorf("got %v", err)
			}
			if recorded := err == nil || c.kind == broker.Conflict; recorded != (len(d.Events) > 0) || (!recorded &&
				dep.state.Digest() != before) {
				t.Errorf("events %v: %v", kinds(d.Events), err)
			}
		})
	}
}

func TestNewDeploymentStartsUnderTheNewestRulesVersion(t *testing.T) {
	dep := newDeployment(t)
	leaf := encodeEvents(t, dep.events)[0]
	begun := fmt.Appendf(nil, `"rules":%d,"founding":1,`, event.Rules)
	if !bytes.Contains(leaf, begun) || dep.state.Rules() != event.Rules {
		t.Errorf("rules %d: %s", dep.state.Rules(), leaf)
	}
	for name, c := range map[string]struct {
		spelled string
		stops   bool
	}{
		"rules that no release had": {`"rules":3,"founding":1,`, false},
		"no rules":                  {`"founding":1,`, false},
		"no founders":               {fmt.Sprintf(`"rules":%d,`, event.Rules), false},
		"rules of a later build":    {fmt.Sprintf(`"rules":%d,"founding":1,`, event.Rules+1), true},
	} {
		if _, err := event.Decode(bytes.Replace(leaf, begun, []byte(c.spelled), 1)); err == nil ||
			MustStop(err) != c.stops {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := event.Decode(bytes.Replace(leaf, []byte(`"index":0,`), []byte(`"index":7,`), 1)); err == nil {
		t.Error("a deployment began in the middle")
	}
}

// Brokers of release 0.1.0 cannot read a policy with on_finding, so it is refused under their rules.
func TestRoleThatReactsToHostFindingsIsRefusedUnderOldRules(t *testing.T) {
	dep := newDeploymentUnder(t, 4)
	withholds := changeRole("web-deploy", func(r *policy.Role) { r.OnFinding = policy.OnFindingWithhold })
	dep.refuse(broker.Invalid, dep.signRevision(withholds))
	dep.accept(dep.signRulesRaise("dave", 5))
	dep.accept(dep.signRevision(withholds))
	if role := dep.state.Chain().Current().Roles["web-deploy"]; role.OnFinding != policy.OnFindingWithhold {
		t.Errorf("%+v", role)
	}
}

// Brokers of release 0.1.0 cannot read a report of an entry, so it is refused under their rules, without an event.
func TestBreakGlassReportsAreRefusedUnderOldRules(t *testing.T) {
	dep := newDeploymentUnder(t, 4)
	drilled := statement.Report{What: statement.HostDrilled, Service: "pim-hostd"}
	before := len(dep.events)
	refusal := dep.refuse(broker.Invalid, dep.signReport("db1", drilled))
	if refusal.Hint != "ask an operator: pim-ssh cluster rules 5" || len(dep.events) != before {
		t.Errorf("%v, %d events", refusal, len(dep.events)-before)
	}
	dep.accept(dep.signRulesRaise("dave", 5))
	dep.accept(dep.signReport("db1", drilled))
}

// TestRequestWithDifferentReasonIsNotDuplicate from rules 5 on, for what was pending before the raise too. Under rules
// 4 somebody has one pending request for a role on the same hosts.
func TestRequestWithDifferentReasonIsNotDuplicate(t *testing.T) {
	dep := newDeploymentUnder(t, 4)
	sign := func(edit func(*statement.Request)) statement.Proof {
		r := dep.draftRequest("alice", "db-admin", "db1")
		edit(&r)
		return dep.sign(r, key("alice"))
	}
	same := func(*statement.Request) {}
	others := map[string]func(*statement.Request){
		"reason":      func(r *statement.Request) { r.Reason = "INC-1 the database is down" },
		"length":      func(r *statement.Request) { r.Duration += 60 },
		"start":       func(r *statement.Request) { r.At = r.Created + 600 },
		"later start": func(r *statement.Request) { r.At = r.Created + 1200 },
	}
	dep.accept(sign(same))
	for _, edit := range others {
		dep.refuse(broker.Conflict, sign(edit))
	}
	dep.accept(dep.signRulesRaise("dave", 5))
	dep.refuse(broker.Conflict, sign(same))
	for _, edit := range others {
		dep.accept(sign(edit))
		dep.refuse(broker.Conflict, sign(edit))
	}
}

// Clients of a large fleet ask which hosts have changed their keys since an event, also across an upgrade.
func TestChangeOfHostKeyIsRememberedAcrossClusterUpgrade(t *testing.T) {
	dep := newDeploymentUnder(t, 6)
	wantRekey := func(want uint64) {
		t.Helper()
		if host, _ := dep.state.HostList().Get("db1"); host.LastRekey() != want {
			t.Fatalf("the keys changed at event %d, want %d", host.LastRekey(), want)
		}
	}
	wantRekey(0)
	changed := dep.state.Index()
	dep.accept(dep.signHostKeys("db1", "new key"))
	dep.accept(dep.signRulesRaise("dave", 7))
	wantRekey(changed)
	dep.accept(dep.signReport("db1", statement.Report{What: statement.HostDrilled, Service: "pim-hostd"}))
	wantRekey(changed)
	changed = dep.state.Index()
	dep.accept(dep.signHostKeys("db1", "newer key"))
	wantRekey(changed)
}

// Brokers of release 0.2.0 cannot read a policy of version 5, so it is refused under their rules, without an event.
func TestNewerPolicyFormatIsRefusedUnderOldRules(t *testing.T) {
	dep := newDeploymentUnder(t, 5)
	fromPostgres := changeRole("db-admin", func(r *policy.Role) { r.SudoFrom = "postgres" })
	before := len(dep.events)
	refusal := dep.refuse(broker.Invalid, dep.signRevision(fromPostgres))
	if refusal.Hint != "ask an operator: pim-ssh cluster rules 6" || len(dep.events) != before {
		t.Errorf("%v, %d events", refusal, len(dep.events)-before)
	}
	dep.accept(dep.signRulesRaise("dave", 6))
	dep.accept(dep.signRevision(fromPostgres))
	if v := dep.state.Chain().Current().V; v != 5 {
		t.Errorf("version %d", v)
	}
}
