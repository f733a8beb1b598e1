package report

import (
	"fmt"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func TestRowsCountOnlyTheUsesInThePeriodAndOnTheChosenHosts(t *testing.T) {
	d := brokertest.New(t, nil)
	start := statement.TimeOf(december)
	log := d.NewLog(start - 60)
	g := log.AddRequest("alice", "db-admin", "db1", "", "work")
	g.Hosts = append(g.Hosts, "db2")
	log.Open(g, "bob")
	for range 3 { // before, in and after the period
		for _, host := range g.Hosts {
			log.Report(host, statement.Report{What: statement.SessionOpened, Service: "sshd", Grant: string(g.ID), At: log.Now})
			log.Report(host, statement.Report{What: statement.CommandRan, Service: "sudo", Command: "id", Grant: string(g.ID), At: log.Now})
		}
		log.Now += 60
	}
	later := log.AddRequest("erin", "db-admin", "db1", "", "tomorrow")
	log.Now = start
	log.Open(later, "bob")
	opened := log.Events[len(log.Events)-1].(*event.GrantOpened)
	opened.Grant.From += 24 * hour
	opened.Grant.Until += 24 * hour
	log.Add(&event.GrantRevoked{Grant: later.ID})

	follower := summary.NewFollower(d.Chain)
	accesses := summary.NewAccesses(summary.Question{Since: start, Until: start + 60})
	accesses.CountsHost = func(host statement.HostName) bool { return host == "db2" }
	for _, e := range log.Events {
		row, _ := follower.Row(e)
		accesses.Add(e, row)
	}
	rows := accesses.Answer(follower, log.Now)
	if len(rows) != 1 || rows[0].Done() != "1 login, 1 sudo run, 4 uses outside the period" || len(rows[0].Commands) != 1 {
		t.Errorf("got %d rows, and the first has %s", len(rows), rows[0].Done())
	}
}

func TestSessionThatBeganBeforeThePeriodCounts(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(statement.TimeOf(december) - 60)
	log.Report("db1", statement.Report{What: statement.HostEntered, At: log.Now, Service: "login", Session: "e-1"})
	log.Now += 120

	_, page := pageOf(t, d, log)
	wantText(t, page, `id="sessions">1<`, "console session e-1@db1, still open in this period", "Still to be reviewed: 1.")
}

func TestRoleKeepsItsRoundsOfReviewWhenItGainsAHost(t *testing.T) {
	setHosts := func(hosts ...statement.HostName) func(*policy.Document) {
		return func(doc *policy.Document) {
			role := doc.Roles["db-admin"]
			role.Hosts = policy.Selector{Names: hosts}
			role.Review = &policy.EligibilityReview{Every: 30 * statement.Day, Within: 7 * statement.Day, By: []policy.Name{"carol"}}
			doc.Roles["db-admin"] = role
		}
	}
	q := eventfulQuarter{Quarter: logtest.NewQuarter(t, 4, 0, setHosts("db1"))}
	q.on(40, func() { q.revise(setHosts("db1", "db2")) })
	q.Write()
	starts := func(hosts ...string) (all []statement.Time) {
		p, _ := q.reportFor(flags{since: q.Start.Add(45 * statement.Day).String(), until: q.Start.Add(80 * statement.Day).String(), hosts: hosts})
		for _, one := range p.AccessReviews.Rounds {
			all = append(all, one.Start)
		}
		return all
	}

	if got, want := starts("db2"), starts(); len(want) != 2 || fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("the rounds for db2 begin at %v, and those of the whole deployment at %v", got, want)
	}
}

func TestWhatARestoreLogsIsDatedBetweenTheBackupAndTheRestore(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(statement.TimeOf(december))
	g := log.AddRequest("alice", "db-admin", "db1", "", "work")
	log.Open(g, "bob")
	backup := statement.BackupEnd{Events: uint64(len(log.Events))}
	revise(d, log, addUsers("zoe"))
	log.Now += 600
	log.Add(&event.EpochBegun{Epoch: 1, Person: "dave", Proof: brokertest.Unsigned(statement.Restore{Epoch: 1, Backup: backup})},
		&event.GrantRevoked{Grant: g.ID, Person: "dave", Why: broker.ReasonOf(broker.Refuse(broker.Conflict, "restored", "fire"))})

	m, page := pageOf(t, d, log)
	wantText(t, page, "signed between the backup and the restore of 2026-12-01 00:10", "revoked by dave between the backup and the end of the restore")
	if first := m.Revisions[0]; len(first.Changes) != 1 {
		t.Errorf("the revision in the backup says %q", first.Changes)
	}
}

func TestSessionThatWasReportedLateCountsIfItWasStillOpen(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(statement.TimeOf(december) + 1800)
	log.Report("db1", statement.Report{What: statement.HostEntered, At: log.Now - hour, Service: "login", Session: "e-1"})
	log.Report("db1", statement.Report{What: statement.HostLeft, At: log.Now, Service: "login", Session: "e-1"})

	_, page := pageOf(t, d, log)
	wantText(t, page, `id="sessions">1<`, "!dated outside it")
}

func TestUseThatASlowClockDatesBeforeThePeriodIsCounted(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(statement.TimeOf(december))
	g := log.AddRequest("alice", "db-admin", "db1", "", "work")
	log.Open(g, "bob")
	log.Report("db1", statement.Report{What: statement.CommandRan, Service: "sudo", Command: "id", Grant: string(g.ID), At: log.Now - hour})

	for isMisdated, want := range map[bool]string{true: "1 sudo run", false: "1 use outside the period"} {
		follower := summary.NewFollower(d.Chain)
		accesses := summary.NewAccesses(summary.Question{Since: log.Now})
		for _, e := range log.Events {
			row, _ := follower.Row(e)
			accesses.Add(e, row)
		}
		hosts := accesses.LateHosts()
		accesses.Redate(func(uint64) bool { return isMisdated })
		if got := accesses.Answer(follower, log.Now)[0].Done(); got != want || len(hosts) != 1 {
			t.Errorf("got %q, want %q; the clocks of %v are checked", got, want, hosts)
		}
	}
}
