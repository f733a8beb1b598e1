package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Brokers of release 0.3.0 refuse a name with a dot without an event, so under their rules every broker must.
func TestUserNamesWithDotsAreRefusedUnderOldRules(t *testing.T) {
	const name = "mallory.smith"
	dep := newDeploymentUnder(t, 6)
	listsUser := func(doc *policy.Document) {
		doc.People[name] = policy.PersonEntry{Keys: []statement.Key{publicKeyOf(name)}, Account: name}
		doc.Groups["engineers"] = append([]statement.Person{name}, doc.Groups["engineers"]...)
	}
	keys := []statement.Key{publicKeyOf(name)}
	for what, p := range map[string]statement.Proof{
		"a policy":  dep.signRevision(listsUser),
		"a request": dep.signRequest(name, "db-admin", "db1"),
		"a block of keys": dep.sign(statement.Block{Head: dep.head(statement.KindBlock, "dave"), Of: name, Keys: keys,
			Why: "left"}, key("dave")),
		"a block of a subject": dep.signSubjectBlock("dave", name, "", false),
		"a TOTP reset":         dep.signFactorReset("dave", name),
		"a review of eligibility": dep.sign(statement.Attestation{Head: dep.head(statement.KindAttestation, "dave"),
			Role: "db-admin", People: []statement.Person{name}, Reason: "left"}, key("dave")),
		"a drill": dep.sign(statement.Drill{Head: dep.head(statement.KindDrill, "dave"), On: "db1",
			Custodians: []statement.Person{"c1", name}}, key("dave")),
		"a break-glass report": dep.signReport("db1", statement.Report{What: statement.HostEntered, Service: "sshd", Session: "e-1",
			Account: policy.BreakglassAccount, Items: []string{statement.ItemCustodian + name + ": " + keys[0].Fingerprint()}}),
	} {
		before := len(dep.events)
		if refusal := dep.refuse(broker.Invalid, p); refusal.Reason.Code != "rules-too-old" || len(dep.events) != before {
			t.Errorf("%s: %v, %d events", what, refusal, len(dep.events)-before)
		}
	}
	dep.accept(dep.signRulesRaise("dave", 7))
	dep.accept(dep.signRevision(listsUser))
	request := dep.signRequest(name, "db-admin", "db1")
	dep.accept(request)
	dep.accept(dep.signApproval("bob", request))
	if v := dep.state.Chain().Current().V; v != 6 || dep.requestOf(request).Grant == nil {
		t.Errorf("version %d, request %+v", v, dep.requestOf(request))
	}
}

// Brokers of release 0.3.0 refuse an unknown field without an event, and leave the report's number unused.
func TestNewerFieldsInReportsAndRestoresAreRefusedUnderOldRules(t *testing.T) {
	const later = `{"later":[1]}`
	for what, r := range map[string]statement.Report{
		"an end that is ahead":  {What: statement.GrantEnded, Order: statement.Ahead},
		"an end that caught up": {What: statement.GrantEnded, Order: statement.CaughtUp},
		"changes left behind": statement.Report{What: statement.ResidueFound,
			Items: []string{"planted: /root/.ssh/authorized_keys: keys"}}.WithFields(),
		"a clock's skew": {What: statement.HostReady, Mode: statement.Enforcing, Version: "0.4.0", Skew: -30},
		"a later field":  {What: statement.SessionOpened, Extra: later},
		"a later field in a batch": {What: statement.ReportsBatched,
			Batch: []statement.Routine{{What: statement.SessionOpened, Service: "sshd", At: 1, Extra: later}}},
	} {
		t.Run(what, func(t *testing.T) {
			dep := newDeploymentUnder(t, 6)
			r.Service = "pim-hostd"
			r.Grant = "g-7k2m4abcdefghijklmnopqrstu"
			dep.wantRulesTooOld(dep.signReport("db1", r))
			dep.accept(dep.signReport("db1", r.WithoutFields()))
			dep.accept(dep.signRulesRaise("dave", 7))
			dep.accept(dep.signReport("db1", r))
		})
	}
	for what, change := range map[string]func(*statement.Restore){
		"the end of a backup":        func(r *statement.Restore) { r.Backup.Events = r.Size },
		"a later field in a restore": func(r *statement.Restore) { r.Extra = later },
	} {
		t.Run(what, func(t *testing.T) {
			dep := newDeploymentUnder(t, 6)
			dep.wantRulesTooOld(dep.signRestore("dave", change))
			dep.accept(dep.signRulesRaise("dave", 7))
			dep.accept(dep.signRestore("dave", change))
		})
	}
}

func (dep *deployment) wantRulesTooOld(p statement.Proof) {
	dep.t.Helper()
	before := len(dep.events)
	if refusal := dep.refuse(broker.Invalid, p); refusal.Reason.Code != "rules-too-old" || len(dep.events) != before {
		dep.t.Fatalf("%v, %d events", refusal, len(dep.events)-before)
	}
}
