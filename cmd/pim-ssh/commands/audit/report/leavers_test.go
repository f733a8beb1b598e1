package report

import (
	"fmt"
	"testing"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/topictest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func blockKeys(log *brokertest.Log, user statement.Person) {
	block := statement.Block{Of: user, Keys: log.Policy.People[user].Keys}
	log.Add(&event.KeysBlocked{Person: "dave", Of: user, Proof: brokertest.Unsigned(block)})
}

func blockSubject(log *brokertest.Log, label statement.Person, subject string) {
	block := statement.SubjectBlock{Of: label, Issuer: "corp", Subject: subject}
	log.Add(&event.SubjectBlocked{Person: "dave", Of: label, Proof: brokertest.Unsigned(block)})
}

// withSSORequests returns a log in which each named SSO user has filed a request. A user's subject is id-NAME.
func withSSORequests(t *testing.T, names ...string) (*brokertest.Deployment, *brokertest.Log) {
	provider := brokertest.NewProvider(t, "corp")
	d := brokertest.New(t, provider.AddTo)
	log := d.NewLog(statement.TimeOf(december))
	for _, name := range names {
		user := d.Join(provider, name)
		log.Add(&event.RequestFiled{Person: user, Role: "db-admin", Proof: d.SignRequest(user, "db-admin", "db1", 600, brokertest.Key(t), nil)})
	}
	return d, log
}

func TestUserIsNotReportedAsOffboardedIfTheWrongSubjectWasBlocked(t *testing.T) {
	d, log := withSSORequests(t, "zoe")
	blockSubject(log, "zoe@corp", "mistyped")
	_, page := pageOf(t, d, log)
	wantText(t, page, `id="cut-off">0<`, "May still have access: zoe@corp (the block missed).")

	log.Now += hour
	blockSubject(log, "zoe@corp", "id-zoe")
	_, page = pageOf(t, d, log)
	wantText(t, page, "1</b> user cut off: zoe@corp (2026-12-01 01:00).", "!May still have access")
}

func TestOffboardedUsersAreDistinguishedBySSOSubject(t *testing.T) {
	d, log := withSSORequests(t, "xavier", "yann", "zoe")
	for _, subject := range []string{"id-xavier", "id-yann", "id-zoe", "id-erin"} {
		blockSubject(log, "unnamed@corp", subject)
	}
	lift := statement.SubjectBlock{Of: "unnamed@corp", Issuer: "corp", Subject: "id-zoe", Lift: true}
	log.Add(&event.SubjectUnblocked{Person: "dave", Proof: brokertest.Unsigned(lift)})

	_, page := pageOf(t, d, log)
	wantText(t, page, "cut off: xavier@corp (2026-12-01 00:00), yann@corp (2026-12-01 00:00).",
		"<td>erin <td>still has access", "subject id-yann at corp blocked by dave")
}

func TestFormerUsersKeysAreFoundEvenInPrunedPolicyHistory(t *testing.T) {
	topictest.Compare(brokertest.New(t, nil), func(c policy.Chain) any { return fmt.Sprint(listedFor(c, "mallory")) },
		func(doc *policy.Document) { delete(doc.People, "mallory") })
}

func TestReportListsOffboardedUsersWithTimeAccessEnded(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		addUsers("back", "lost", "yann", "zoe")(doc)
		lost := doc.People["lost"]
		lost.Keys = append(lost.Keys, signtest.Public(signtest.Ed25519("spare")))
		doc.People["lost"] = lost
	})
	log := d.NewLog(statement.TimeOf(december))
	firstKeyOf := func(name statement.Person, lift bool) statement.Proof {
		return brokertest.Unsigned(statement.Block{Of: name, Keys: log.Policy.People[name].Keys[:1], Lift: lift, Why: "HR-1"})
	}
	g := log.AddRequest("zoe", "db-admin", "db1", "", "work")
	log.Open(g, "bob")
	log.Now += 60
	for _, name := range []statement.Person{"back", "lost", "zoe"} {
		log.Add(&event.KeysBlocked{Person: "dave", Of: name, Proof: firstKeyOf(name, false)})
	}
	sameCommand := statement.SubjectBlock{Of: "zoe", Issuer: "corp", Subject: "8", Why: "HR-1"}
	log.Add(&event.SubjectBlocked{Person: "dave", Proof: brokertest.Unsigned(sameCommand)})
	log.Add(&event.SubjectBlocked{Person: "dave", Proof: brokertest.Unsigned(statement.SubjectBlock{Of: "xavier@corp", Issuer: "corp", Subject: "7"})})
	log.Now += 60
	log.Report("db1", statement.Report{What: statement.CommandRan, Grant: string(g.ID), Command: "id"})
	log.Add(&event.KeysUnblocked{Person: "dave", Of: "back", Proof: firstKeyOf("back", true)})
	log.Now += hour
	revise(d, log, func(doc *policy.Document) {
		delete(doc.People, "yann")
		delete(doc.People, "zoe")
	})

	_, page := pageOf(t, d, log)
	wantText(t, page, `id="cut-off">1</b> user cut off: zoe (2026-12-01 00:01)`,
		"May still have access: xavier@corp (blocked a subject that nobody is known to have used), yann (removed, not blocked).",
		"<td>back <td>still has access", "<td>lost <td>still has access",
		"Used access afterwards: zoe.", "1 key blocked by dave: HR-1", `id="blocks">4<`)

	revise(d, log, addUsers("yann"))
	_, page = pageOf(t, d, log)
	wantText(t, page, `id="cut-off">1<`, "<td>yann <td>still has access", "added again by revision 3")
}

func TestUserWithWorkingSSOIsNotReportedAsOffboarded(t *testing.T) {
	d := brokertest.New(t, givesErinASubject(t))
	log := d.NewLog(statement.TimeOf(december))
	blockKeys(log, "erin")
	_, page := pageOf(t, d, log)
	wantText(t, page, `id="cut-off">0<`)

	log.Now += hour
	subject := statement.SubjectBlock{Of: "erin", Issuer: "corp", Subject: "erins"}
	log.Add(&event.SubjectBlocked{Person: "dave", Of: "erin", Proof: brokertest.Unsigned(subject)})
	_, page = pageOf(t, d, log)
	wantText(t, page, "cut off: erin (2026-12-01 01:00).")
}

func givesErinASubject(t *testing.T) func(*policy.Document) {
	return func(doc *policy.Document) {
		brokertest.NewProvider(t, "corp").AddTo(doc)
		erin := doc.People["erin"]
		erin.Subjects = map[statement.IssuerName]string{"corp": "erins"}
		doc.People["erin"] = erin
	}
}

func TestRestoreDoesNotBackdateReportedOffboardingTime(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		addUsers("zoe")(doc)
		brokertest.NewProvider(t, "corp").AddTo(doc)
	})
	log := d.NewLog(statement.TimeOf(december))
	blockKeys(log, "zoe") // her SSO subject works until the removal
	revise(d, log, func(doc *policy.Document) { delete(doc.People, "zoe") })

	m, _ := pageOf(t, d, log)
	m.Verdict = verdict.Of(verdict.Reason{Code: reader.Restored, From: log.Now - hour, Until: log.Now + 20*hour})
	m.noteGaps()
	(&page{period: m}).addLeavers()
	if got, want := m.leavers["zoe"].When(), "2026-12-01 20:00 or earlier"; got != want {
		t.Errorf("zoe was cut off on %q, want %q", got, want)
	}
}

func TestReportFlagsRemovedUserWhoMayRemainInEligibleSSOGroup(t *testing.T) {
	for eligible, want := range map[policy.Name]string{"corp:dba": "zoe (the block missed)", "bob": `id="cut-off">1<`} {
		d := brokertest.New(t, func(doc *policy.Document) {
			addUsers("zoe")(doc)
			brokertest.NewProvider(t, "corp").AddTo(doc)
			role := doc.Roles["db-admin"]
			role.Eligible = []policy.Name{"alice", eligible}
			doc.Roles["db-admin"] = role
		})
		log := d.NewLog(statement.TimeOf(december))
		g := log.AddRequest("zoe", "db-admin", "db1", "", "work")
		log.Open(g, "bob")
		blockKeys(log, "zoe")
		revise(d, log, func(doc *policy.Document) { delete(doc.People, "zoe") })
		log.Now++
		log.Report("db1", statement.Report{What: statement.CommandRan, Grant: string(g.ID), Command: "id"})
		_, page := pageOf(t, d, log)
		wantText(t, page, want, "Used access afterwards: zoe.")

		block := statement.SubjectBlock{Of: "zoe@corp", Issuer: "corp", Subject: "id-zoe"}
		log.Add(&event.SubjectBlocked{Person: "dave", Proof: brokertest.Unsigned(block)})
		_, page = pageOf(t, d, log)
		wantText(t, page, "1</b> user cut off: zoe (2026-12-01 00:00).")
	}
}

func TestReportFlagsBlockThatMissedUsersFormerKey(t *testing.T) {
	d := brokertest.New(t, addUsers("zoe"))
	log := d.NewLog(statement.TimeOf(december))
	revise(d, log, func(doc *policy.Document) {
		doc.People["zoe"] = policy.PersonEntry{Account: "zoe", Keys: []statement.Key{signtest.Public(signtest.Ed25519("new"))}}
	})
	log.Policy = d.Chain.Current()
	blockKeys(log, "zoe")
	_, page := pageOf(t, d, log)
	wantText(t, page, `id="cut-off">0<`, "zoe (the block missed a key that the policy listed earlier)")
}

func TestRenamedUserIsNotReportedAsOffboarded(t *testing.T) {
	d := brokertest.New(t, addUsers("zoe"))
	log := d.NewLog(statement.TimeOf(december))
	revise(d, log, func(doc *policy.Document) {
		doc.People["zoey"] = doc.People["zoe"]
		delete(doc.People, "zoe")
	})
	_, page := pageOf(t, d, log)
	wantText(t, page, `id="cut-off">0<`, "!May still have access")
}
