package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func (dep *deployment) signArchive(by statement.Person, size uint64, until statement.Time) statement.Proof {
	return dep.sign(statement.Archive{Head: dep.head(statement.KindArchive, by), Size: size, Until: until,
		Root: statement.HashOf([]byte("root")), Carryover: statement.HashOf([]byte("carryover"))}, key(string(by)))
}

func withArchive(doc *policy.Document) {
	doc.V = 5
	doc.Archive = &policy.Archive{At: "/srv/archive", Keep: 3600}
}

// fillBundle files host reports until the audit log has one full bundle.
func (dep *deployment) fillBundle() {
	for dep.state.Index() < statement.ArchiveStep {
		dep.accept(dep.signReport("db1", statement.Report{What: statement.SessionRefused, Service: "sshd"}))
	}
}

func addArchive(dep *deployment) {
	dep.accept(signPolicy(dep.t, dep.draftRevision(withArchive), "dave", "frank", "gwen"))
	dep.fillBundle()
	dep.accept(dep.signArchive("dave", statement.ArchiveStep, dep.now-3600))
}

func TestArchivingRequiresAnOperatorAndEventsOlderThanTheRetention(t *testing.T) {
	dep := newDeploymentUnder(t, 5)
	old := dep.now - 3600
	if d, err := dep.file(dep.signArchive("dave", 256, old)); broker.KindOf(err) != broker.Invalid || len(d.Events) > 0 {
		t.Errorf("under rules 5: %v, %v", kinds(d.Events), err)
	}
	dep.accept(dep.signRulesRaise("dave", 6))
	dep.fillBundle()
	dep.refuse(broker.Denied, dep.signArchive("dave", 256, old)) // the policy names no archive
	dep.accept(dep.signRevision(withArchive))
	dep.refuse(broker.Denied, dep.signArchive("frank", 256, old))
	dep.refuse(broker.Denied, dep.signArchive("dave", 256, old+1))
	dep.refuse(broker.Invalid, dep.signArchive("dave", 512, old))
	if got := dep.state.Archived(); len(got) > 0 {
		t.Fatalf("%d statements are kept after refusals", len(got))
	}
	for range MaxArchived + 1 {
		dep.accept(dep.signArchive("dave", 256, old))
	}
	got := dep.fromSnapshot().Archived()
	if len(got) != MaxArchived || got[MaxArchived-1].Index != dep.state.Index()-1 || got[0].Body().Until != old {
		t.Errorf("%d statements are kept", len(got))
	}
}

func TestBatchOfHostReportsIsLoggedAsOneEvent(t *testing.T) {
	dep := newDeploymentUnder(t, 5)
	ran := statement.Routine{What: statement.CommandRan, Service: "sudo", Account: "root", At: dep.now, Command: "/bin/true"}
	batch := statement.Report{What: statement.ReportsBatched, Service: "pim-hostd",
		Grant: string(dep.requestOf(dep.openGrant()).Grant.ID), Batch: []statement.Routine{ran, ran}}
	if d, err := dep.file(dep.signReport("db1", batch)); broker.KindOf(err) != broker.Invalid || len(d.Events) > 0 {
		t.Errorf("under rules 5: %v, %v", kinds(d.Events), err)
	}
	dep.accept(dep.signRulesRaise("dave", 6))
	d, err := dep.file(dep.signReport("db1", batch))
	if host, _ := dep.state.Host("db1"); err != nil || len(d.Events) != 1 || host.Sequence != 1 {
		t.Errorf("%v, %v, number %d", kinds(d.Events), err, host.Sequence)
	}
}

func keepEvents(keep statement.Seconds) func(*policy.Document) {
	return func(doc *policy.Document) {
		doc.V = 5
		doc.Archive = &policy.Archive{At: "/srv/archive", Keep: keep}
	}
}

func TestShorterAuditLogRetentionAlwaysTakesEffectAfterOneWeek(t *testing.T) {
	const week = policy.ShorterKeepDelay
	noArchive := func(doc *policy.Document) { doc.Archive = nil }
	for name, revisions := range map[string][]func(*policy.Document){
		"a first archive":            {keepEvents(1)},
		"a shorter keep":             {keepEvents(90 * statement.Day), keepEvents(1)},
		"a longer keep, taken back":  {keepEvents(1), keepEvents(90 * statement.Day), keepEvents(1)},
		"an archive that comes back": {keepEvents(1), noArchive, keepEvents(1)},
	} {
		t.Run(name, func(t *testing.T) {
			dep := newDeployment(t)
			dep.fillBundle()
			for _, change := range revisions {
				dep.now = dep.now.Add(week + 1)
				dep.accept(dep.signRevision(change))
			}
			changed := dep.now
			dep.now += 2
			dep.refuseWith("archive-keep-waits", dep.signArchive("dave", statement.ArchiveStep, changed))
			dep.accept(dep.signRevision(func(*policy.Document) {})) // it neither ends nor restarts the delay
			dep.reload()
			dep.now = changed.Add(week - 1)
			dep.refuseWith("archive-keep-waits", dep.signArchive("dave", statement.ArchiveStep, changed))
			dep.now++
			dep.accept(dep.signArchive("dave", statement.ArchiveStep, changed))
		})
	}
}

func TestOldRetentionAppliesUntilShorterOneTakesEffect(t *testing.T) {
	dep := newDeploymentUnder(t, 6)
	dep.fillBundle()
	dep.accept(dep.signRevision(keepEvents(3600))) // at once, under these rules
	dep.accept(dep.signRulesRaise("dave", 7))
	dep.accept(dep.signRevision(keepEvents(60)))
	dep.accept(dep.signArchive("dave", statement.ArchiveStep, dep.now-3600))
	dep.refuseWith("archive-keep-waits", dep.signArchive("dave", statement.ArchiveStep, dep.now-3599))

	dep.now = dep.now.Add(policy.ShorterKeepDelay - 1)
	dep.accept(dep.signRevision(keepEvents(1))) // it cannot use the time that the revision before it has waited
	dep.now += 2
	dep.refuseWith("archive-keep-waits", dep.signArchive("dave", statement.ArchiveStep, dep.now-2))
	dep.accept(dep.signRevision(keepEvents(7200)))
	dep.refuseWith("archive-too-young", dep.signArchive("dave", statement.ArchiveStep, dep.now-3600))
}

func TestRestoreThatSetsClockBackRestartsTheWaitForShorterRetention(t *testing.T) {
	dep := newDeployment(t)
	dep.fillBundle()
	right := dep.now
	dep.now = right.Add(30 * statement.Day)
	dep.accept(dep.signRevision(keepEvents(1)))
	dep.now = right + 60
	dep.accept(dep.signRestore("dave", nil))
	dep.now += 5
	dep.refuseWith("archive-keep-waits", dep.signArchive("dave", statement.ArchiveStep, right))
	dep.now = dep.now.Add(policy.ShorterKeepDelay)
	dep.accept(dep.signArchive("dave", statement.ArchiveStep, right))
}
