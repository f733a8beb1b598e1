package reader

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

const (
	hour    = 3600
	tuesday = 22 // the day that the auditor asks about
)

// story builds an audit log from unsigned events.
type story struct{ *brokertest.Log }

// enrol enrols a host with a tier, or in a pool.
func (s story) enrol(host statement.HostName, tier string, pool statement.PoolName) {
	token := statement.HostToken{Name: host, Labels: map[string]string{"tier": tier}, Pool: pool,
		Key: signtest.Public(signtest.Ed25519(string(host)))}
	s.Add(&event.HostEnrolled{Host: host, Proof: brokertest.Unsigned(statement.Enrolment{Token: brokertest.Unsigned(token)})})
}

// grant opens a grant of alice on hosts such as db1,db2, or on a label such as tier=web.
func (s story) grant(reason, scope string, from, until statement.Time) broker.GrantID {
	r := statement.Request{Head: statement.Head{Person: "alice"}, Role: "root", Reason: reason}
	if key, value, byLabel := strings.Cut(scope, "="); byLabel {
		r.Labels = map[string]string{key: value}
	} else {
		for host := range strings.SplitSeq(scope, ",") {
			r.Hosts = append(r.Hosts, statement.HostName(host))
		}
	}
	proof := brokertest.Unsigned(r)
	stem := broker.StemOf(proof.Hash())
	s.Add(&event.RequestFiled{Request: stem.Request(), Person: r.Person, Role: r.Role, Proof: proof},
		&event.DecisionFiled{Request: stem.Request(), Person: "bob", Verdict: statement.Approve,
			Proof: brokertest.Unsigned(statement.Decision{})},
		&event.GrantOpened{Grant: broker.Grant{ID: stem.Grant(), Stem: stem, Person: r.Person, Role: r.Role, Hosts: r.Hosts,
			Labels: r.Labels, From: from, Until: until, Reach: policy.Selector{Any: true}}})
	return stem.Grant()
}

func (s story) ran(host statement.HostName, id broker.GrantID, at statement.Time, command string) {
	s.Report(host, statement.Report{What: statement.CommandRan, Grant: string(id), Account: "root", At: at, Command: command})
}

// newStory returns an audit log with every way in which access can overlap Tuesday, or narrowly miss it.
func newStory(t *testing.T) *memoryLog {
	d, log := writeStory(t)
	return newMemoryLog(t, d, log)
}

func writeStory(t *testing.T) (*brokertest.Deployment, *brokertest.Log) {
	d := brokertest.NewWithPools(t, nil).Deployment
	s := story{d.NewLog(firstDay)}
	s.enrol("db1", "db", "")
	s.enrol("db2", "db", "")
	s.enrol("web1", "web", "")
	s.enrol("gone", "db", "")
	s.enrol("pooled", "", "app")
	tue := day(tuesday)
	wed := day(tuesday + 1)

	s.Now = day(1)
	scheduled := s.grant("scheduled", "db1,db2", tue+9*hour, tue+10*hour)
	s.Add(&event.HostRemoved{Host: "gone", Person: "dave", Proof: brokertest.Unsigned(statement.Removal{})})

	s.Now = tue - 2*hour
	s.grant("over at midnight", "db1", s.Now, tue)
	early := s.grant("revoked on Monday", "db1", s.Now, wed)
	unheard := s.grant("revoked while cut off", "db1", s.Now, wed)
	s.grant("since Monday", "db1", s.Now, tue+1)
	byLabel := s.grant("by label", "tier=db", s.Now, wed+hour)
	s.grant("by another label", "tier=web", s.Now, wed)
	s.Now = tue - hour
	s.Add(&event.GrantRevoked{Grant: early, Person: "dave", Why: broker.Reason{Text: "no"}},
		&event.GrantRevoked{Grant: unheard, Person: "dave", Why: broker.Reason{Text: "stolen"}})

	s.Now = tue + 9*hour
	for _, service := range []string{"sshd", "sudo-i"} {
		s.Report("db1", statement.Report{What: statement.SessionOpened, Grant: string(scheduled), Service: service})
	}
	s.ran("db1", scheduled, s.Now, "on db1")
	s.ran("db2", scheduled, s.Now, "on db2")
	s.ran("web1", scheduled, s.Now, "by a host that is not the grant's")
	s.ran("db2", byLabel, s.Now, "by label")
	for _, anchor := range []statement.Anchor{{ID: "a", Pieces: 1}, {ID: "a", Pieces: 9, Gaps: 1, Last: true}, {ID: "b"}} {
		s.Report("db1", statement.Report{What: statement.SessionRecorded, Grant: string(scheduled), Anchor: &anchor})
	}
	s.Now = tue + 10*hour
	s.Add(&event.GrantLapsed{Grant: scheduled})
	for _, items := range [][]string{{"planted: /x: setuid"}, {"not by this grant: unused", "planted: /y: cron"}} {
		s.Report("db1", statement.Report{What: statement.ResidueFound, Grant: string(scheduled), Items: items})
	}

	s.Now = wed
	s.grant("on Wednesday", "db1", s.Now, s.Now+hour)
	s.enrol("db3", "db", "")
	s.Now = wed + 20
	s.Report("db1", statement.Report{What: statement.SessionRefused, At: wed - 1, Why: "just before midnight"})

	s.Now = day(tuesday + 20) // db1 reaches a broker again
	s.ran("db1", unheard, tue+5, "unheard")
	s.Report("db1", statement.Report{What: statement.SessionRefused, At: tue + 6, Why: "reported late"})
	entry := statement.Report{What: statement.HostEntered, Session: "e-1", Service: "sshd", Account: "breakglass",
		At: tue + 20*hour, Items: []string{"custodian: c1: SHA256:x", "custodian: c2: SHA256:y"}}
	s.Report("db1", entry)
	entry.What = statement.HostLeft
	entry.At = tue + 21*hour
	entry.Items = []string{"recording: /r: 00"}
	s.Report("db1", entry)
	s.Report("db2", statement.Report{What: statement.HostEntered, Session: "e-1", Service: "login", Account: "root", At: day(3)})
	s.Now = day(tuesday + 60)
	s.Add(&event.EntryReviewed{Host: "db1", Session: "e-1", Person: "frank", Proof: brokertest.Unsigned(statement.Review{})})
	s.enrol("db2", "web", "")
	s.ran("db2", scheduled, tue+9*hour, "by another machine of that name")
	return d, s.Log
}

func TestAuditQueryListsWhoHadAccessDuringPeriod(t *testing.T) {
	r := newStory(t)
	const revoked = "revoked by dave at 2026-06-22T23:00:00Z: stolen"
	for host, want := range map[statement.HostName][]string{
		"db1": {
			"alice; revoked while cut off; " + revoked + "; 1 sudo run, still used 1h0m5s after the revocation (by the host's clock) [unheard]",
			"alice; since Monday; lapsed; nothing reported []",
			"alice; by label; lapsed; nothing reported []",
			"alice; scheduled; lapsed; 1 login, 1 sudo run, 1 recording, 2 sessions not fully recorded, 1 report of changes left behind [on db1]",
			"c1,c2; ; left at 2026-06-23T21:00:00Z; 1 login, 1 sudo run []"},
		"db2": {
			"; ; no end reported; 1 login []",
			"alice; by label; lapsed; 1 sudo run [by label]",
			"alice; scheduled; lapsed; 1 sudo run [on db2]"},
		"web1":   {"alice; by another label; lapsed; nothing reported []"},
		"pooled": {"alice; by another label; lapsed; nothing reported []"},
		"gone":   nil, // removed before the grant by label
		"db3":    nil, // enrolled under the grant by label, but on Wednesday
	} {
		found, err := r.selection(summary.Question{Host: host, Since: day(tuesday), Until: day(tuesday + 1)}).Grants()
		var got []string
		for _, a := range found {
			got = append(got, fmt.Sprintf("%s; %s; %s; %s %v", text.Join(a.People(), ","), a.Reason, a.Ending(), a.Done(),
				a.CommandLines()))
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v\n%s", host, err, strings.Join(got, "\n"))
		}
	}
}

func TestExportedAuditRowsShowWhoActedAndWhen(t *testing.T) {
	r := newStory(t)
	q := summary.Question{Host: "db1", Since: day(tuesday), Until: day(tuesday + 1)}
	var got []string
	for _, row := range listed(t, r.selection(q)) {
		if row.Detail == "ran" || row.At >= q.Until {
			got = append(got, fmt.Sprint(row.About(), " ", row.Detail, " ", row.When().Sub(q.Since).Std()))
		}
	}
	want := []string{"[alice] ran 9h0m0s", "[] refused 23h59m59s", "[alice] ran 5s", "[] refused 6s",
		"[c1 c2] entered 20h0m0s", "[c1 c2] left 21h0m0s"}
	if !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
	var exported strings.Builder // successive exports have each event once
	err := r.selection(q).Each(func(_ event.Event, row summary.Event) error {
		_, err := fmt.Fprintln(&exported, strings.Join(row.CSV(), ","))
		return err
	})
	if err != nil || strings.Contains(exported.String(), "refused") ||
		!strings.Contains(exported.String(), ",ran,db1,alice,root,db1,r-") {
		t.Errorf("%v\n%s", err, &exported)
	}
}

func TestMaliciousIndexCanOmitEventsButNotAddThem(t *testing.T) {
	r := newStory(t)
	q := summary.Question{Person: "c1"}
	want := len(listed(t, r.selection(q)))
	for name, index := range map[string]func(summary.Lookup, uint64) ([]uint64, error){
		"names every event":          func(_ summary.Lookup, from uint64) ([]uint64, error) { return []uint64{from}, nil },
		"names the same one forever": func(summary.Lookup, uint64) ([]uint64, error) { return []uint64{0}, nil },
		"is still being built": func(summary.Lookup, uint64) ([]uint64, error) {
			return nil, broker.Refusef(broker.Unavailable, "", "not ready")
		},
	} {
		s := r.selection(q)
		s.index = index
		if got := len(listed(t, s)); got != want || want != 3 {
			t.Errorf("an index that %s gives %d events, want %d", name, got, want)
		}
	}
	s := r.selection(summary.Question{Since: day(tuesday), Until: day(tuesday + 1)})
	s.index = func(summary.Lookup, uint64) ([]uint64, error) { return nil, nil }
	if got := len(listed(t, s)); got < 12 {
		t.Errorf("an empty index hides what was recorded in a period: %d events", got)
	}
}

func TestOneGrantIsFoundByItsID(t *testing.T) {
	r := newStory(t)
	for id, want := range map[string]broker.Kind{"e-1@db1": "", "e-2@db1": broker.Missing, "g-": broker.Conflict} {
		if found, err := r.selection(summary.Question{ID: id}).Grants(); broker.KindOf(err) != want ||
			(err == nil && (len(found) != 1 || found[0].ReviewedBy != "frank" || len(found[0].Events) != 3)) {
			t.Errorf("%s: %v, %v", id, found, err)
		}
	}
	members := newMembership(r.selection(summary.Question{}))
	for before, want := range map[uint64]uint64{9: 2, r.head.Size: r.head.Size - 2} {
		if e, err := members.between("db2", before, before); err != nil || e[0].Head().Index != want {
			t.Errorf("the enrolment before %d: %v, %v", before, e, err)
		}
	}
}

func TestSessionsWithoutAWholeRecordingAreCounted(t *testing.T) {
	d := brokertest.New(t, nil)
	s := story{d.NewLog(firstDay)}
	s.enrol("db1", "db", "")
	proof := brokertest.Unsigned(statement.Request{Role: "root", Hosts: []statement.HostName{"db1"}})
	stem := broker.StemOf(proof.Hash())
	s.Add(&event.RequestFiled{Request: stem.Request(), Person: "alice", Role: "root", Proof: proof},
		&event.GrantOpened{Grant: broker.Grant{ID: stem.Grant(), Stem: stem, Person: "alice", Role: "root",
			Hosts: []statement.HostName{"db1"}, From: s.Now, Until: s.Now + hour, Record: policy.RecordOn}})
	for session, anchor := range map[string]*statement.Anchor{
		"s-1": {ID: "a", Pieces: 2, Last: true},
		"s-2": {ID: "b", Pieces: 2}, // the host never came back
		"s-3": nil,
		"s-4": {ID: "c", Last: true},
	} {
		report := statement.Report{What: statement.SessionOpened, Grant: string(stem.Grant()), Service: "sshd", Session: session}
		s.Report("db1", report)
		if anchor != nil {
			report.What = statement.SessionRecorded
			report.Anchor = anchor
			s.Report("db1", report)
		}
	}
	r := newMemoryLog(t, d, s.Log)
	for now, want := range map[statement.Time]string{
		firstDay + hour - 1: "4 logins, 2 recordings, 1 session not fully recorded",
		firstDay + hour:     "4 logins, 2 recordings, 3 sessions not fully recorded",
	} {
		selection := r.selection(summary.Question{})
		selection.now = now
		if found, err := selection.Grants(); err != nil || len(found) != 1 {
			t.Errorf("%v, %v", found, err)
		} else if got := found[0].Done(); got != want {
			t.Errorf("at %s: %s", now, got)
		}
	}
}

func TestQueryAboutHostEnrolledAfterThePeriodIsEmptyRatherThanAnError(t *testing.T) {
	s := newStory(t).selection(summary.Question{Host: "db3", Until: day(tuesday)})
	s.index = nil
	var exported strings.Builder
	if err := exportRows(s, &exported); err != nil || exported.Len() > 0 {
		t.Errorf("%v\n%s", err, &exported)
	}
}
