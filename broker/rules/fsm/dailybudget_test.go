package fsm

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

const leastBudget = 100_000

func withDailyBudget(bytes int64) func(*policy.Document) {
	return func(doc *policy.Document) { doc.DailyBudget = policy.DailyBudget{Host: bytes, Key: bytes} }
}

var someGrant = "g-" + strings.Repeat("a", 26)

// runs returns a batch report of n sudo runs of 2 kB each.
func runs(n int) statement.Report {
	run := statement.Routine{What: statement.CommandRan, Service: "sudo", Account: "root", At: startTime,
		Command: strings.Repeat("x", 2000)}
	return statement.Report{What: statement.ReportsBatched, Service: "pim-hostd", Grant: someGrant,
		Batch: slices.Repeat([]statement.Routine{run}, n)}
}

func newBudgetedDeployment(t *testing.T) *deployment {
	dep := newDeploymentUnder(t, 5)
	dep.accept(dep.signRulesRaise("dave", 6))
	dep.accept(dep.signRevision(withDailyBudget(leastBudget)))
	return dep
}

func (dep *deployment) wantReported(host statement.HostName, r statement.Report, want ...broker.EventKind) {
	dep.t.Helper()
	d, err := dep.file(dep.signReport(host, r))
	wantKinds(dep.t, d.Events, want...)
	if len(want) == 0 && broker.KindOf(err) != broker.Expired {
		dep.t.Fatalf("the %s report gave %v, want it to be refused as expired", r.What, err)
	}
}

func addSpentBudget(dep *deployment) {
	dep.accept(signPolicy(dep.t, dep.draftRevision(withDailyBudget(leastBudget)), "dave", "frank", "gwen"))
	dep.wantReported("db1", runs(25), "HostReported")
	dep.wantReported("db1", runs(25), "HostReported", "BudgetSpent")
	sum := event.RefusalSum{Spender: event.Spender{Person: "alice", With: publicKeyOf("alice").Fingerprint()}, Count: 7,
		From: dep.now - 60, Until: dep.now}
	d, _ := dep.apply(SumUp(sum, dep.now).WithRulesOf(dep.state))
	wantKinds(dep.t, d.Events, "RefusalsSummed")
}

func TestHostOverItsDailyLogQuotaMayReportAnythingButSessionsAndSudoRuns(t *testing.T) {
	dep := newBudgetedDeployment(t)
	dep.wantReported("db1", runs(25), "HostReported")
	last := dep.signReport("db1", runs(25))
	d, _ := dep.file(last)
	wantKinds(t, d.Events, "HostReported", "BudgetSpent")
	if again, err := dep.file(last); err != nil || again.Outcome != d.Outcome {
		t.Errorf("the report that spent it, sent again: %+v, %v", again, err)
	}
	dep.state = dep.fromSnapshot()
	dep.wantUsed("daily_budget", 1)
	dep.wantReported("db1", runs(1))
	dep.wantReported("db1", statement.Report{What: statement.SessionOpened, Service: "sshd", Grant: someGrant})
	dep.wantReported("web1", runs(1), "HostReported")
	anchor := statement.Routine{What: statement.SessionRecorded, Service: "sudo", Session: "s-1", At: dep.now,
		Anchor: &statement.Anchor{ID: statement.RecordingID(strings.Repeat("a", 26))}}
	for _, r := range append(laterReports(someGrant)[2:], laterReports(someGrant)[0], breakglassReport("e-1", "c1"), exitReport("e-1"),
		statement.Report{What: statement.ReportsBatched, Service: "pim-hostd", Grant: someGrant, Batch: []statement.Routine{anchor, anchor}},
		statement.Report{What: statement.ReportsSummed, Service: "pim-hostd", Grant: someGrant,
			Sum: &statement.Sum{Reports: 2, Runs: 1, Logins: 1, From: dep.now}}) {
		dep.wantReported("db1", r, "HostReported")
		if missed := dep.events[len(dep.events)-1].(*event.HostReported).Missed; missed != 0 {
			t.Errorf("%d reports are missed", missed)
		}
	}

	dep.accept(dep.signRevision(withDailyBudget(leastBudget + 30_000))) // it holds at once, and operators are told again
	dep.wantReported("db1", runs(25), "HostReported", "BudgetSpent")
	dep.wantReported("db1", runs(1))
	dep.now = dayOf(dep.now).Add(statement.Day)
	dep.wantReported("db1", runs(25), "HostReported")
	dep.wantReported("db1", runs(25), "HostReported")
	dep.accept(dep.signRevision(withDailyBudget(leastBudget))) // nothing is refused before operators are told
	dep.wantReported("db1", runs(1), "HostReported", "BudgetSpent")
	dep.accept(dep.signRevision(withDailyBudget(0)))
	dep.wantReported("db1", runs(1), "HostReported")
}

func TestAuditLogUsageIsNotTrackedIfPolicySetsNoDailyQuota(t *testing.T) {
	dep := newDeploymentUnder(t, 5)
	withoutGrant := statement.Report{What: statement.CommandRan, Service: "sudo", Account: "root", Command: "/usr/bin/id"}
	for _, r := range []statement.Report{withoutGrant,
		{What: statement.ReportsSummed, Service: "pim-hostd", Sum: &statement.Sum{Reports: 1, From: dep.now}}} {
		if d, err := dep.file(dep.signReport("db1", r)); broker.KindOf(err) != broker.Invalid || len(d.Events) > 0 {
			t.Errorf("%s under rules 5: %v, %v", r.What, kinds(d.Events), err)
		}
	}
	dep.accept(dep.signRulesRaise("dave", 6))
	for _, r := range []statement.Report{withoutGrant, runs(30), runs(30), runs(30)} {
		dep.wantReported("db1", r, "HostReported")
	}
	dep.refuse(broker.Denied, dep.signDrill("alice"))
	if dep.state.spendings.len() > 0 {
		t.Errorf("%d spenders are counted", dep.state.spendings.len())
	}
}

func TestRepeatedRefusalsStopBeingLoggedWithoutLockingTheUserOut(t *testing.T) {
	dep := newBudgetedDeployment(t)
	open := dep.openGrant()
	before := len(dep.events)
	var err error
	for n := 0; !errors.As(err, &Unrecorded{}); n++ {
		if _, err = dep.file(dep.signDrill("alice")); broker.KindOf(err) != broker.Denied || n > 1000 {
			t.Fatalf("statement %d: %v", n, err)
		}
	}
	all := kinds(dep.events[before:])
	if spent, _ := dep.events[len(dep.events)-1].(*event.BudgetSpent); slices.Index(all, "BudgetSpent") != len(all)-1 ||
		spent.Spender != (event.Spender{Person: "alice", With: publicKeyOf("alice").Fingerprint()}) {
		t.Fatalf("events %v, the last %+v", all, spent)
	}
	dep.state = dep.fromSnapshot()
	d, _ := dep.file(dep.signDrill("alice"))
	wantKinds(t, d.Events)
	d, _ = dep.file(dep.signDrill("erin"))
	wantKinds(t, d.Events, "StatementRefused")
	d, _ = dep.file(dep.signDrill("alice"), withChecks(broker.ProposerChecks{Code: &broker.CodeCheck{}}))
	wantKinds(t, d.Events, "StatementRefused") // or codes could be guessed for nothing

	dep.accept(dep.signEnd("alice", statement.Return, open))
	dep.openGrant()
	dep.now = dayOf(dep.now).Add(statement.Day)
	d, _ = dep.file(dep.signDrill("alice"))
	wantKinds(t, d.Events, "StatementRefused")
}

func TestRefusedMessagesSignatureCountsTowardsTheDailyBudgetFromRules11(t *testing.T) {
	for rules, isCounted := range map[int]bool{10: false, 11: true} {
		dep := newDeploymentUnder(t, rules)
		dep.accept(dep.signRevision(withDailyBudget(leastBudget)))
		drill := dep.signDrill("alice")
		dep.refuse(broker.Denied, drill)
		spent := dep.state.spendings.at(spenderKey(event.Spender{Person: "alice", With: publicKeyOf("alice").Fingerprint()}))
		if (spent.Bytes > int64(len(drill.Payload))) != isCounted {
			t.Errorf("rules %d: %+v for a payload of %d bytes", rules, spent, len(drill.Payload))
		}
	}
}
