package report

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// startBreakGlass logs the start of a break-glass session.
func startBreakGlass(log *brokertest.Log, host statement.HostName, session string, custodians ...string) {
	report := statement.Report{What: statement.HostEntered, Service: "sshd", Session: session, At: log.Now}
	for _, name := range custodians {
		report.Items = append(report.Items, "custodian: "+name+": SHA256:abc")
	}
	log.Report(host, report)
}

func endBreakGlass(log *brokertest.Log, host statement.HostName, session string) {
	log.Report(host, statement.Report{What: statement.HostLeft, Session: session, At: log.Now})
}

func announceDrill(log *brokertest.Log, host statement.HostName) {
	body := statement.Drill{On: host, Custodians: []statement.Person{"c1", "c2"}}
	log.Add(&event.DrillAnnounced{Person: "dave", Proof: brokertest.Unsigned(body)})
}

// wantText checks that a page contains each text. A text that begins with "!" must be absent instead.
func wantText(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		text, isUnwanted := strings.CutPrefix(text, "!")
		if strings.Contains(page, text) == isUnwanted {
			t.Errorf("the page contains %q: got %t, want %t", text, isUnwanted, !isUnwanted)
		}
	}
}

func TestReportShowsDrillAsOneLineNotAsEmergency(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(statement.TimeOf(december))
	for _, host := range []statement.HostName{"db1", "web1"} {
		announceDrill(log, host)
		for _, session := range []string{"e-1", "e-2"} {
			log.Now++
			startBreakGlass(log, host, session, "c2", "c1")
			endBreakGlass(log, host, session)
		}
		log.Report(host, statement.Report{What: statement.HostDrilled})
		for _, session := range []string{"e-1", "e-2"} {
			log.Add(&event.EntryReviewed{Host: host, Session: session, Person: "frank", Proof: brokertest.Unsigned(statement.Review{})})
		}
	}

	_, page := pageOf(t, d, log)
	wantText(t, page, "!<b>4</b>emergency", `id="emergencies">0<`, `id="sessions">0<`, `id="drills">1<`, "!e-1@db1",
		"<td>dave <td>c1, c2 <td>db1, web1", "passed on 2 of 2", "reviewed by frank")
}

func TestDrillAnnouncementCannotHideRealBreakGlassSession(t *testing.T) {
	for steps, want := range map[string]int{
		"announce enter leave result":                         0,
		"announce enter result leave":                         0,
		"announce enter leave failure":                        0,
		"enter leave result":                                  1,
		"announce enter leave":                                1,
		"announce enter result":                               1,
		"announce enter result wait leave":                    1,
		"announce enter leave wait result":                    1,
		"announce wait enter leave result":                    1,
		"announce result enter leave":                         1,
		"announce stranger leave result":                      1,
		"announce enter leave enter leave enter leave result": 1,
	} {
		t.Run(steps, func(t *testing.T) {
			d := brokertest.New(t, nil)
			log := d.NewLog(statement.TimeOf(december))
			session := "e-"
			for step := range strings.FieldsSeq(steps) {
				switch step {
				case "announce":
					announceDrill(log, "db1")
				case "enter":
					session += "1"
					startBreakGlass(log, "db1", session, "c1", "c2")
				case "stranger":
					session += "1"
					startBreakGlass(log, "db1", session, "c1", "c3")
				case "leave":
					endBreakGlass(log, "db1", session)
				case "result":
					log.Report("db1", statement.Report{What: statement.HostDrilled})
				case "failure":
					log.Report("db1", statement.Report{What: statement.HostDrilled, Items: []string{"sudo failed"}})
				case "wait":
					log.Now += 601
				}
			}
			_, page := pageOf(t, d, log)
			wantText(t, page, fmt.Sprintf(`id="sessions">%d<`, want))
		})
	}
}

func TestReportUserTotalIncludesUsersRemovedDuringPeriod(t *testing.T) {
	d := brokertest.New(t, addUsers("yann", "zoe"))
	log := d.NewLog(statement.TimeOf(december))
	everyone := d.Chain.Current().People
	for name := range everyone {
		log.Open(log.AddRequest(name, "db-admin", "db1", "", "work"), "bob")
	}
	revise(d, log, func(doc *policy.Document) { delete(doc.People, "zoe") })

	_, page := pageOf(t, d, log)
	wantText(t, page, fmt.Sprintf("!of %d users", len(everyone)-1), fmt.Sprintf(`id="users">%d<`, len(everyone)), "!events, the last")
}
