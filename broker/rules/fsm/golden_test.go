package fsm

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

var update = flag.Bool("update", false, "write testdata anew: only when the encoding was changed on purpose")

// everyEvent produces every kind of event of rules 5, in a deployment that began under the rules of release 0.1.0.
func everyEvent(t *testing.T) *deployment {
	dep := newDeploymentUnder(t, event.OldestRules)
	dep.refuse(broker.Missing, dep.signRequest("mallory", "db-admin", "db1"))
	dep.accept(dep.signRulesRaise("dave", 5))
	addEveryEvent(t, dep)
	addBreakglassSessions(t, dep)
	addAnnouncedRevision(t, dep)
	addBlocks(dep)
	addAlertsAndAnswers(t, dep)
	return dep
}

// everyKind produces every kind of event. Add a new kind here, after raising the rules version, because the events of
// the other functions in this file are frozen.
func everyKind(t *testing.T) *deployment {
	return everyKindOfRules6(t)
}

// everyKindOfRules6 produces the events of everyEvent, and then the kinds that rules 6 added.
func everyKindOfRules6(t *testing.T) *deployment {
	dep := everyEvent(t)
	dep.accept(dep.signRulesRaise("dave", 6))
	dep.accept(dep.signDrill("dave"))
	dep.accept(dep.signFactor("erin", "123456", ""), withChecks(rightCode(100)))
	if _, err := dep.reseal(dep.resealed("erin")); err != nil {
		t.Fatal(err)
	}
	addProposals(t, dep)
	addSSOEvents(dep)
	addPoolEvents(dep)
	addArchive(dep)
	dep.warnOfDiskSpace("b2")
	addSpentBudget(dep)
	return dep
}

// addEveryEvent produces the kinds of event that everyEvent's other steps do not.
func addEveryEvent(t *testing.T, dep *deployment) *deployment {
	for _, part := range []func(t *testing.T, dep *deployment){addRequestsAndEnds, addClusterChanges, addRestore,
		addRoleLimits, addHostReports, addExtensions, addHostRemoval, addRefusals} {
		part(t, dep)
	}
	return dep
}

func addRequestsAndEnds(t *testing.T, dep *deployment) {
	returned := dep.openGrant()
	dep.accept(dep.signCertificate("alice", returned, "alice desk"))
	dep.accept(dep.signEnd("alice", statement.Return, returned))
	revoked := dep.openGrant()
	dep.accept(dep.signEnd("carol", statement.Revoke, revoked))
	deployed := dep.signRequest("erin", "web-deploy", "web1")
	dep.accept(deployed)
	denied := dep.signRequest("alice", "root", "db1", "web1")
	dep.accept(denied)
	dep.accept(dep.signDenial("gwen", denied))
	withdrawn := dep.signRequest("alice", "root", "db1", "web1")
	dep.accept(withdrawn)
	dep.accept(dep.signEnd("alice", statement.Withdraw, withdrawn))
	expiring := dep.signRequest("alice", "root", "db1")
	dep.accept(expiring)
	dep.accept(dep.signRefusalReport("db1", 1))
	dep.accept(dep.signRefusalReport("db1", 4))
	dep.refuse(broker.Missing, dep.signApproval("mallory", expiring))
	ended := dep.openGrant()
	shorter := dep.signRevision(changeRole("db-admin", func(r *policy.Role) { r.Eligible = []policy.Name{"erin"} }))
	other := dep.signRevision(changeRole("db-admin", func(r *policy.Role) { r.Longest = 7200 }))
	dep.accept(shorter)
	dep.refuse(broker.Conflict, other)
	if dep.requestOf(ended).Grant.Phase(dep.now) != broker.PhaseRevoked {
		t.Fatal("alice's grant outlived her eligibility")
	}
	dep.now += 3601
	if over := kinds(dep.tick().Events); len(over) != 2 || over[0] == over[1] {
		t.Fatalf("events %v", over)
	}
}

func addClusterChanges(t *testing.T, dep *deployment) {
	dep.accept(dep.signRevision(listBrokers(t, "b1", "b2", "b3", "b4")))
	dep.accept(dep.signBrokerAdded("dave", "b2", disk("b2"), true))
	dep.accept(dep.signBrokerAdded("dave", "b2", disk("b2"), false))
	dep.accept(dep.signBrokerAdded("dave", "b3", disk("b3"), false))
	dep.accept(dep.signBrokerRemoved("dave", "b1", ""))
	dep.accept(dep.signBrokerRemoved("dave", "b3", disk("b3")))
	dep.refuse(broker.Conflict, dep.signBrokerAdded("dave", "b3", disk("b3"), false))
	dep.refuse(broker.Denied, dep.signBrokerRemoved("mallory", "b2", disk("b2")))
	dep.accept(dep.signBrokerAdded("dave", "b3", disk("b3 again"), true))
	dep.accept(dep.signRevision(listBrokers(t, "b1", "b2", "b4")))
	dep.accept(dep.signRequest("erin", "web-deploy", "web1"))
}

// addRestore restores the audit log while a grant is open, after the leader's clock has been an hour ahead.
func addRestore(_ *testing.T, dep *deployment) {
	open := dep.signRequest("erin", "db-admin", "db1")
	dep.accept(open)
	dep.accept(dep.signApproval("bob", open))
	right := dep.now
	dep.now += 3600
	dep.accept(dep.signRequest("erin", "db-admin", "db1"))
	dep.now = right + 60
	dep.accept(dep.signRestore("dave", nil))
	dep.now += 5
	dep.accept(dep.signRequest("erin", "web-deploy", "web1"))
}

func addRoleLimits(t *testing.T, dep *deployment) {
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		changeRole("db-admin", func(r *policy.Role) {
			r.Eligible = []policy.Name{"engineers"}
			r.Longest = 4 * 3600
			r.Factors = policy.Factors{Ask: policy.TOTP, Fresh: 900}
			r.Budget = policy.Budget{Time: 8 * 3600, Per: 7 * statement.Day}
		})(doc)
		changeRole("root", func(r *policy.Role) {
			r.Emergency = true
			r.PlainKey = true
			r.Eligible = nil
			r.Dated = []policy.Eligibility{{Who: "alice", Until: startTime.Add(60 * statement.Day)}}
		})(doc)
	}))
	dep.accept(dep.signFactor("alice", "123456", ""),
		withChecks(broker.ProposerChecks{Code: &broker.CodeCheck{Right: true, Step: 100}}))
	dep.refuse(broker.Denied, dep.signRequestWithCode("alice", "db-admin", "123457", "db1"),
		withChecks(broker.ProposerChecks{Code: &broker.CodeCheck{}}))
	later := dep.draftRequest("alice", "db-admin", "db1")
	later.Code = "123458"
	later.At = dep.now.Add(600)
	p := dep.sign(later, key("alice"))
	dep.accept(p, withChecks(broker.ProposerChecks{Code: &broker.CodeCheck{Right: true, Step: 101}}))
	dep.accept(dep.signApproval("bob", p))
	dep.now += 600
	wantKinds(t, dep.tick().Events, "GrantStarted")
	dep.now += 60
	longer := dep.draftRequest("alice", "db-admin", "db1")
	longer.Extends = string(dep.requestOf(p).Grant.ID)
	longer.At = dep.requestOf(p).Grant.Until
	dep.accept(dep.sign(longer, key("alice")), withChecks(broker.ProposerChecks{}))
	urgent := dep.signRequest("alice", "root", "db1", "web1")
	dep.accept(urgent)
	dep.accept(dep.signReview("carol", urgent))
	dep.accept(dep.signRenewal("alice", "root", startTime.Add(90*statement.Day)))
	dep.accept(dep.signFactorReset("dave", "alice"))
}

// addHostReports adopts a policy of version 3, and files each kind of host report that is not about a session.
func addHostReports(_ *testing.T, dep *deployment) {
	dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) {
		r.Groups = []policy.UnixGroup{"docker", "www-data"}
		r.RootEquivalent = true
		r.Factors = policy.Factors{}
	})))
	p := dep.signRequest("alice", "db-admin", "db2")
	dep.accept(p)
	dep.accept(dep.signApproval("bob", p))
	dep.accept(dep.signEnd("alice", statement.Return, p))
	for _, r := range append(laterReports(string(dep.requestOf(p).Grant.ID)), commandRequestReport("k7m29qxt", "alice")) {
		dep.accept(dep.signReport("db2", r))
	}
}

// addExtensions revokes one grant and returns another. Each has a granted extension and a pending one.
func addExtensions(_ *testing.T, dep *deployment) {
	dep.now += 3601
	dep.tick()
	for _, how := range []statement.How{statement.Revoke, statement.Return} {
		first := dep.openGrant()
		second := dep.signExtension(first)
		dep.fileAndApprove(second, "carol")
		dep.accept(dep.signExtension(second))
		dep.accept(dep.signEnd(map[statement.How]statement.Person{statement.Revoke: "dave",
			statement.Return: "alice"}[how], how, first))
		dep.now += 60
	}
}

// addHostRemoval has a host report new SSH host keys, removes the host, and enrols another under its name.
func addHostRemoval(_ *testing.T, dep *deployment) {
	dep.accept(dep.signHostKeys("db2", "db2 host key again"))
	dep.accept(dep.signRemoval("dave", "db2"))
	dep.refuse(broker.Missing, dep.signRemoval("dave", "db2"))
	dep.accept(dep.signEnrolmentWith("db2", "db2 again", dep.signToken("db2", "db", "dave")))
}

// addRefusals causes as many kinds of refusal as are possible under one policy, most of them through ordinary mistakes.
func addRefusals(t *testing.T, dep *deployment) {
	dep.now += 7200
	dep.tick()
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		changeRole("db-admin", func(r *policy.Role) {
			r.ReasonLeast = 10
			r.Ticket = "INC-[0-9]+"
			r.ApproverReason = true
			r.Budget = policy.Budget{Time: 3600, Per: statement.Day}
			r.Approvals.Count = 2
		})(doc)
		changeRole("web-deploy", func(r *policy.Role) {
			r.Hook = &policy.Hook{URL: "https://hook.example/", Key: publicKeyOf("hook")}
			r.Hours = &policy.Hours{Zone: "Europe/Berlin", Weekly: []policy.Span{{From: 0, Until: 600}}}
			r.Networks = []string{"10.0.0.0/8"}
		})(doc)
		changeRole("root", func(r *policy.Role) {
			r.Emergency = false
			r.PlainKey = false
			r.Factors = policy.Factors{Approve: policy.TOTP}
		})(doc)
	}))
	bent := func(change func(r *statement.Request)) statement.Proof {
		return dep.signRequestWith(func(r *statement.Request) {
			r.Ticket = "INC-42"
			change(r)
		})
	}
	open := bent(func(r *statement.Request) { r.Hosts[0] = "db2" })
	dep.accept(open)
	within := broker.ProposerChecks{Source: "10.1.2.3", Hours: true, Local: "Mon 09:10"}
	for _, c := range []struct {
		p      statement.Proof
		judged broker.ProposerChecks
	}{
		{p: bent(func(r *statement.Request) { r.Reason = "short" })},
		{p: bent(func(r *statement.Request) { r.Ticket = "a \"quoted\" one" })},
		{p: bent(func(r *statement.Request) {
			r.Hosts[0] = "db9"
			r.Duration = 1200
		})},
		{p: bent(func(r *statement.Request) {
			r.Hosts[0] = "web1"
			r.Duration = 1200
		})},
		{p: bent(func(r *statement.Request) { r.Duration = 5 * 3600 })},
		{p: bent(func(r *statement.Request) { r.Duration = 2 * 3600 })},
		{p: bent(func(r *statement.Request) { r.Expires = dep.now.Add(2 * statement.Day) })},
		{p: bent(func(r *statement.Request) { r.Role = "nothing" })},
		{p: bent(func(r *statement.Request) { r.Keys = []statement.Key{publicKeyOf("bob")} })},
		{p: bent(func(r *statement.Request) { r.Extends = string(broker.StemOf(open.Hash()).Grant()) })},
		{p: bent(func(r *statement.Request) { r.Hosts[0] = "db2" })},
		{p: dep.signRequest("mallory", "db-admin", "db1")},
		{p: dep.signApproval("alice", open)},
		{p: dep.signApproval("bob", open)},
		{p: dep.signCertificate("alice", open, "a desk")},
		{p: dep.signEnd("dave", statement.Withdraw, open)},
		{p: dep.signEnd("dave", statement.Revoke, open)},
		{p: dep.signRequest("erin", "web-deploy", "web1")},
		{p: dep.signRequest("erin", "web-deploy", "web1"),
			judged: broker.ProposerChecks{Source: "10.1.2.3", Local: "Mon 19:10"}},
		{p: dep.signRequest("erin", "web-deploy", "web1"), judged: within},
		{p: dep.signRequest("erin", "web-deploy", "web1"),
			judged: broker.ProposerChecks{Source: within.Source, Hours: true,
				Hook: &broker.HookVerdict{Evaluation: "e-1", Refused: true, Why: "a freeze"}}},
		{p: dep.signRenewal("alice", "db-admin", startTime.Add(statement.Day))},
		{p: dep.signReview("bob", open)},
		{p: dep.signFactorReset("alice", "bob")},
		{p: dep.signFactorReset("dave", "dave")},
		{p: dep.signFactorReset("dave", "bob")},
		{p: dep.signBrokerAdded("dave", "b9", disk("b9"), false)},
		{p: dep.signBrokerRemoved("dave", "b4", disk("b9"))},
		{p: dep.signEnrolmentWith("db1", "db1 again", dep.signToken("db1", "db", "dave"))},
	} {
		d, err := dep.file(c.p, withChecks(c.judged))
		if err == nil || len(d.Events) != 1 {
			t.Fatalf("%s gave the events %v and the error %v, want one logged refusal", c.p.Payload, kinds(d.Events), err)
		}
	}
}

// laterReports returns one report of each kind that is not about a session.
func laterReports(grant string) []statement.Report {
	return []statement.Report{
		{What: statement.GrantEnded, Service: "pim-hostd", Grant: grant, Why: "returned", Sessions: 2, Processes: 5},
		{What: statement.CommandRan, Service: "sudo", Grant: grant, Session: "s1", Account: "alice",
			Command: "/usr/bin/id -u"},
		{What: statement.ResidueFound, Service: "pim-hostd", Grant: grant,
			Items: []string{"file: /etc/cron.d/x: new", "and 12 more"}},
		{What: statement.HostReady, Service: "pim-hostd", Mode: statement.Enforcing, Version: "0.6.0",
			Items: []string{"sshd: PermitRootLogin: yes"}},
		{What: statement.HostReady, Service: "pim-hostd", Mode: statement.Enforcing, Version: "0.6.0"},
		{What: statement.HostPrivileges, Service: "pim-hostd", Items: []string{"group: sudo: mallory"}},
	}
}

func checkGolden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("%s (-want +got):\n%s", name, diff)
	}
}

func encodeEvents(t *testing.T, events []event.Event) [][]byte {
	t.Helper()
	var leaves [][]byte
	for _, e := range events {
		leaf, err := event.Encode(e)
		if err != nil {
			t.Fatal(err)
		}
		leaves = append(leaves, leaf)
	}
	return leaves
}

func TestEveryKindOfEventKeepsItsEncoding(t *testing.T) {
	dep := everyKind(t)
	leaves := encodeEvents(t, dep.events)
	met := map[broker.EventKind]bool{}
	for i, e := range dep.events {
		if kind := e.Head().Kind; !met[kind] {
			met[kind] = true
			checkGolden(t, "events/"+string(kind)+".json", append(leaves[i], '\n'))
		}
	}
	files, err := filepath.Glob("testdata/events/*.json")
	if err != nil || len(files) != len(met) {
		t.Errorf("%d files, and events of %d kinds happened: %v", len(files), len(met), err)
	}
}

func TestEveryKindOfRaftCommandKeepsItsEncoding(t *testing.T) {
	met := map[CommandKind]bool{}
	for _, c := range everyKind(t).commands {
		data, err := EncodeCommand(c)
		if err != nil {
			t.Fatal(err)
		}
		again, err := DecodeCommand(data)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(c, again); diff != "" {
			t.Fatalf("%s: %s", c.Kind, diff)
		}
		if !met[c.Kind] {
			met[c.Kind] = true
			checkGolden(t, "commands/"+string(c.Kind)+".json", append(data, '\n'))
		}
	}
	for _, kind := range commandKinds(t) {
		if !met[kind] {
			t.Errorf("no command of kind %s was taken", kind)
		}
	}
}

func TestEveryEventReadBackIsTheSameEvent(t *testing.T) {
	dep := everyEvent(t)
	for i, leaf := range encodeEvents(t, dep.events) {
		e, err := event.Decode(leaf)
		if err != nil {
			t.Fatal(err)
		}
		again, err := event.Encode(e)
		if err != nil || !bytes.Equal(again, leaf) {
			t.Errorf("event %d: %v: %s", i, err, again)
		}
	}
}

// Release 0.1.0 (commit 62820df) wrote testdata/released from the same statements. Rules 4 must give the same bytes for
// ever.
func TestOldRulesGiveTheSameOutputAsRelease010(t *testing.T) {
	dep := addEveryEvent(t, newDeploymentUnder(t, 4))
	for name, got := range dep.goldenFiles() {
		want, err := os.ReadFile(filepath.Join("testdata/released", name))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(string(want), string(got)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestOldRulesGiveTheSameOutputAsRelease020(t *testing.T) {
	for name, got := range everyEvent(t).goldenFiles() {
		checkGolden(t, "rules5/"+name, got)
	}
}

func TestOldRulesGiveTheSameOutputAsRelease030(t *testing.T) {
	dep := everyKindOfRules6(t)
	dep.accept(signPolicy(t, dep.draftRevision(changeRole("web-deploy", func(r *policy.Role) {
		r.Sudo = []policy.SudoRule{{As: "root", Commands: []policy.Command{policy.All}}}
		r.SudoFrom = "deploy"
		r.Hook = nil
		r.Hours = nil
		r.Networks = nil
	})), "dave", "frank", "gwen"))
	dep.accept(dep.signRequest("erin", "web-deploy", "web1"))
	dep.accept(signPolicy(t, dep.draftRenewed(30), "gwen")) // it waits in the state
	files := dep.goldenFiles()
	raised := bytes.LastIndex(files["log.ndjson"], []byte(`"kind":"RulesRaised"`)) // rules5/ has the events before
	files["log.ndjson"] = files["log.ndjson"][bytes.LastIndexByte(files["log.ndjson"][:raised], '\n')+1:]
	for name, got := range files {
		checkGolden(t, "rules6/"+name, got)
	}
}

// goldenFiles returns the contents of the golden files by name: the audit log, the state and its digest.
func (dep *deployment) goldenFiles() map[string][]byte {
	dep.t.Helper()
	var log []byte
	for _, e := range dep.events {
		leaf, err := event.Encode(e)
		if err != nil {
			dep.t.Fatalf("%v", err)
		}
		log = append(append(log, leaf...), '\n')
	}
	state, err := EncodeState(dep.state)
	if err != nil {
		dep.t.Fatalf("%v", err)
	}
	return map[string][]byte{"log.ndjson": log, "state.json": append(state, '\n'),
		"digest": []byte(dep.state.Digest().String() + "\n")}
}

func TestReplayFromAnySnapshotGivesTheSameState(t *testing.T) {
	dep := everyEvent(t)
	stride := 1
	if !soak.On {
		stride = 7
	}
	for cut := 0; cut < len(dep.events); cut += stride {
		s := NewState()
		for _, e := range dep.events[:cut] {
			Evolve(s, e)
		}
		data, err := EncodeState(s)
		if err != nil {
			t.Fatal(err)
		}
		restored, err := DecodeState(data)
		if err != nil {
			t.Fatalf("at %d: %v", cut, err)
		}
		for _, e := range dep.events[cut:] {
			Evolve(restored, e)
		}
		if restored.Digest() != dep.state.Digest() {
			t.Fatalf("the state from a snapshot at index %d differs", cut)
		}
	}
}

func TestAChangedSnapshotIsRefused(t *testing.T) {
	data, err := EncodeState(everyEvent(t).state)
	if err != nil {
		t.Fatal(err)
	}
	cases := map[string][2]string{
		"a later version":             {`{"v":1,`, `{"v":2,`},
		"an unknown member":           {`{"v":1,`, `{"v":1,"x":1,`},
		"another spelling":            {`{"v":1,`, `{ "v":1,`},
		"a duplicate member":          {`{"v":1,`, `{"v":1,"v":1,`},
		"a request under another id":  {`{"id":"r-`, `{"id":"r-a`},
		"a policy that is not signed": {`"policy":[{"payload":"e`, `"policy":[{"payload":"f`},
		"a revision without an index": {`"adopted":[0,`, `"adopted":[`},
	}
	for name, c := range cases {
		touched := bytes.Replace(data, []byte(c[0]), []byte(c[1]), 1)
		if bytes.Equal(touched, data) {
			t.Errorf("%s: nothing to touch", name)
		}
		if _, err := DecodeState(touched); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	if _, err := DecodeState(bytes.Replace(data, []byte(`{"v":1,`), []byte(`{"v":2,`), 1)); !MustStop(err) {
		t.Errorf("a later version does not stop the broker: %v", err)
	}
}
