package fsm

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

var (
	longRefusal = statement.Report{What: statement.SessionRefused, Service: "sshd", Account: "root", Why: strings.Repeat("x", 500)}
	someEnd     = statement.Report{What: statement.GrantEnded, Service: "pim-hostd", Grant: someGrant}
)

// spend edits a host's daily usage directly in the state, which is faster than filing that many reports.
func (dep *deployment) spend(host statement.HostName, change func(*spending)) {
	u := dep.state.spendings.at(spenderKey(event.Spender{Host: host}))
	u.Spender.Host = host
	change(&u)
	dep.state.putSpending(u)
}

func (dep *deployment) reachDefaultLimit(host statement.HostName) {
	dep.t.Helper()
	dep.spend(host, func(u *spending) { u.Bytes = defaultHardLimit - 1 })
	dep.wantReported(host, longRefusal, "HostReported", "BudgetSpent")
	if spent := dep.events[len(dep.events)-1].(*event.BudgetSpent); !spent.Ceiling || spent.Bytes != defaultHardLimit {
		dep.t.Fatalf("got %+v, want the default limit of %d bytes to be reached", spent, defaultHardLimit)
	}
}

// flood files messages until one produces no event. It returns the bytes filed before that message, and its refusal.
func (dep *deployment) flood(next func() statement.Proof, with ...func(*Command)) (taken int, refusal error) {
	for range 600 { // the rate limit's burst size
		p := next()
		if d, err := dep.file(p, with...); len(d.Events) == 0 {
			return taken, err
		}
		taken += len(p.Payload)
	}
	return taken, nil
}

func TestCompromisedHostCanLogAtMostTwiceItsDailyQuota(t *testing.T) {
	for name, report := range map[string]statement.Report{
		"refusals":  longRefusal,
		"summaries": {What: statement.ReportsSummed, Service: "pim-hostd", Sum: &statement.Sum{Reports: 1, From: startTime}},
		"privileges": {What: statement.HostPrivileges, Service: "pim-hostd",
			Items: slices.Repeat([]string{strings.Repeat("x", 300)}, 20)},
	} {
		dep := newDeployment(t)
		dep.accept(dep.signRevision(withDailyBudget(leastBudget)))
		taken, err := dep.flood(func() statement.Proof { return dep.signReport("db1", report) })
		if err == nil || broker.ReasonOf(err).Code != "daily-ceiling-reached" || taken < 2*leastBudget || taken > 2*leastBudget+15_000 {
			t.Errorf("%s: the audit log took %d bytes, and then: %v", name, taken, err)
		}
	}
}

func TestHostOverItsDailyLogLimitCanStillReportTheEndOfAGrant(t *testing.T) {
	dep := newDeployment(t) // its policy has no daily_budget
	dep.reachDefaultLimit("db1")
	dep.reload()
	dep.wantUsed("daily_budget", 1)
	for _, r := range []statement.Report{longRefusal, runs(1)} {
		// Hosts skip a report that is denied. They would keep it, ahead of their ends, if it were unavailable or expired.
		if d, err := dep.file(dep.signReport("db1", r)); broker.KindOf(err) != broker.Denied || len(d.Events) > 0 {
			t.Errorf("%s: %v, %v", r.What, kinds(d.Events), err)
		}
	}
	end := bodyOf[statement.Report](dep.signReport("db1", someEnd))
	end.Sequence += 2
	dep.accept(dep.sign(end, key("db1 identity")))
	if missed := dep.events[len(dep.events)-1].(*event.HostReported).Missed; missed != 2 {
		t.Errorf("the end shows %d missing reports", missed)
	}
	for _, r := range []statement.Report{breakglassReport("e-1", "c1"), exitReport("e-1"),
		{What: statement.HostKeysChanged, Service: "pim-hostd", HostKeys: []statement.Key{publicKeyOf("new")}}} {
		dep.wantReported("db1", r, "HostReported")
	}
	dep.wantReported("db2", longRefusal, "HostReported")

	dep.accept(dep.signRevision(withDailyBudget(defaultHardLimit))) // it doubles the ceiling at once
	dep.wantReported("db1", longRefusal, "HostReported", "BudgetSpent")
	dep.wantReported("db1", longRefusal, "HostReported")
}

func TestBreakGlassReportOverHostsDailyLimitIsPostponedNotDiscarded(t *testing.T) {
	dep := newDeployment(t)
	dep.reachDefaultLimit("db1")
	dep.spend("db1", func(u *spending) { u.Reserve = hardLimitReserve - 2000 })
	dep.flood(func() statement.Proof { return dep.signReport("db1", someEnd) })
	entered := dep.signReport("db1", breakglassReport("e-1", "c1"))
	if d, err := dep.file(entered); broker.KindOf(err) != broker.Unavailable || len(d.Events) > 0 {
		t.Fatalf("past the reserve: %v, %v", kinds(d.Events), err)
	}
	dep.now = dayOf(dep.now).Add(statement.Day)
	dep.accept(entered)
	dep.wantReported("db1", longRefusal, "HostReported")
}

func TestHostCanStillReportSummariesAfterItsDailyLogQuotaIsLowered(t *testing.T) {
	dep := newDeployment(t)
	dep.spend("db1", func(u *spending) { u.Bytes = 50 * leastBudget })
	dep.accept(dep.signRevision(withDailyBudget(leastBudget)))
	dep.wantReported("db1", runs(1), "HostReported", "BudgetSpent")
	dep.wantReported("db1", runs(1))
	dep.wantReported("db1", statement.Report{What: statement.ReportsSummed, Service: "pim-hostd",
		Sum: &statement.Sum{Reports: 1, From: dep.now}}, "HostReported")
}

func TestRenewingAnEnrolmentCountsTowardHostsDailyLogLimit(t *testing.T) {
	dep := newPool(t)
	renew := func() statement.Proof { return dep.signPoolEnrolment("web-1", "web-1") }
	dep.accept(renew(), fromPool)
	dep.reachDefaultLimit("web-1")
	dep.spend("web-1", func(u *spending) { u.Reserve = hardLimitReserve - 5000 })
	if taken, err := dep.flood(renew, fromPool); taken == 0 || err == nil || broker.ReasonOf(err).Code != "daily-reserve-spent" {
		t.Fatalf("the audit log took %d bytes of renewals, and then: %v", taken, err)
	}
	dep.dropSilent("web-1")
	dep.wantCode("daily-reserve-spent", renew(), fromPool)

	dep.reachDefaultLimit("db1")
	dep.accept(dep.sign(statement.Removal{Head: dep.head(statement.KindRemoval, "dave"), Name: "db1",
		Identity: publicKeyOf("db1 identity"), Why: "stolen"}, key("dave")))
	dep.accept(dep.signEnrolmentWith("db1", "another", dep.signToken("db1", "db", "dave")))
	if u, counted := dep.state.spendings.get(spenderKey(event.Spender{Host: "db1"})); counted {
		t.Errorf("the replacement starts with %+v", u)
	}
	dep.reload()
}

func TestRefusedEnrolmentsHaveTheirOwnDailyLogQuota(t *testing.T) {
	dep := newPool(t)
	names := 0
	for with, next := range map[string]func() statement.Proof{
		"host db1": func() statement.Proof {
			return dep.signEnrolmentWith("db1", "thief", dep.signToken("db1", "db", "dave"))
		},
		"pool web": func() statement.Proof { // from outside the pool's networks
			names++
			return dep.signPoolEnrolment(statement.HostName("web-"+strings.Repeat("a", 1+names%20)), "thief")
		},
	} {
		dep.state.putSpending(spending{Spender: event.Spender{With: with}, Bytes: enrolmentsBudget - 5000})
		_, err := dep.flood(next)
		if u, is := errors.AsType[Unrecorded](err); !is || u.Spender.With != with ||
			dep.events[len(dep.events)-1].Head().Kind != "BudgetSpent" {
			t.Errorf("%s: %v", with, err)
		}
	}
	if u, counted := dep.state.spendings.get(spenderKey(event.Spender{Host: "db1"})); counted {
		t.Errorf("the host pays for another machine: %+v", u)
	}
}

func TestHostOverDailyLogLimitStillReportsChangesLeftBehindAndRecordings(t *testing.T) {
	hash := func(isLast bool) statement.Report {
		return statement.Report{What: statement.SessionRecorded, Grant: someGrant, Session: "s-1", Service: "sudo", Account: "root",
			Anchor: &statement.Anchor{ID: statement.RecordingID(strings.Repeat("a", 26)), Last: isLast}}
	}
	batchOf := func(reports ...statement.Report) statement.Report {
		batch := statement.Report{What: statement.ReportsBatched, Grant: someGrant, Service: "pim-hostd"}
		for _, r := range reports {
			batch.Batch = append(batch.Batch, statement.Routine{What: r.What, Session: r.Session, Service: r.Service,
				Account: r.Account, At: startTime, Anchor: r.Anchor})
		}
		return batch
	}
	planted := statement.Report{What: statement.ResidueFound, Grant: someGrant, Service: "pim-hostd",
		Items: []string{"planted: /root/.ssh/authorized_keys"}}
	dep := newDeployment(t)
	dep.reachDefaultLimit("db1")
	for _, r := range []statement.Report{planted, hash(true), batchOf(hash(false), hash(true))} {
		dep.wantReported("db1", r, "HostReported")
	}
	login := statement.Report{What: statement.SessionOpened, Session: "s-2", Service: "sshd", Account: "root"}
	for _, r := range []statement.Report{hash(false), batchOf(hash(false), hash(false)), batchOf(login, hash(true))} {
		dep.wantCode("daily-ceiling-reached", dep.signReport("db1", r))
	}

	// A flood of recorded commands must not use up what ends and changes left behind need.
	dep.spend("db1", func(u *spending) { u.Reserve = hardLimitReserve / 2 })
	dep.wantCode("daily-ceiling-reached", dep.signReport("db1", hash(true)))
	dep.wantReported("db1", planted, "HostReported")
}

func TestHostStaysOverItsLogLimitUntilMidnightOrUntilQuotaIsRaised(t *testing.T) {
	dep := newDeployment(t)
	dep.reachDefaultLimit("db1")
	midnight := dayOf(dep.now).Add(statement.Day)
	for now, want := range map[statement.Time]statement.Time{dep.now: midnight, midnight - 1: midnight, midnight: 0} {
		if got := dep.state.HardLimitUntil("db1", now); got != want || dep.state.HardLimitUntil("web1", now) != 0 {
			t.Errorf("at %s: until %s, want %s", now, got, want)
		}
	}
	dep.accept(dep.signRevision(withDailyBudget(defaultHardLimit)))
	if got := dep.state.HardLimitUntil("db1", dep.now); got != 0 {
		t.Errorf("with a larger budget: until %s", got)
	}
}
