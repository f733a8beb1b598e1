package report

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
)

// hostsIn returns the host names in a page. It matches whole words, because a hash or an ID can contain "db2" by chance.
func hostsIn(page string) string {
	return strings.Join(regexp.MustCompile(`\b(db|web)\d\b`).FindAllString(page, -1), " ")
}

func TestAReportOnSomeHostsCountsOnlyThose(t *testing.T) {
	q := newEventfulQuarter(t, 6, 6) // one grant for each host, in the order db1, web1, db2, web2, db3, web3
	q.Write()

	_, page := q.reportFor(flags{quarter: q.Name, labels: []string{"tier=db"}})
	wantText(t, page, "covers only hosts with tier=db", "Verdict: <b>verified", "complete for 3 of 3 hosts.", `id="approved">3<`,
		fmt.Sprintf(`id="sudo-runs">%d<`, 5+5+230), `id="emergencies">1<`, `id="sessions">1<`, "passed on 2 of 2 hosts",
		`id="revisions">3<`, `id="cut-off">1<`, "None of these hosts reported a later", "!<td>web-deploy")
	wantText(t, hostsIn(page), "db1", "!web1", "!web2", "!web3")

	p, page := q.reportFor(flags{quarter: q.Name, hosts: []string{"web2", "web3"}})
	wantText(t, page, "covers only the hosts web2, web3", "Verdict: <b>incomplete", "complete for 1 of 2 hosts; web3 lacks 2 hours.",
		`id="grants">2<`, `id="sudo-runs">10<`, `id="emergencies">0<`, `id="sessions">0<`, `id="changes">0<`)
	wantText(t, hostsIn(page), "web2", "!db1", "!db2", "!web1")
	if grants := p.result("").Grants; len(grants) != 2 {
		t.Errorf("the JSON lists the grants %v, want two", grants)
	}
}

func TestReportOnHostsWithALabelAccountsForRelabelledHosts(t *testing.T) {
	q := eventfulQuarter{Quarter: logtest.NewQuarter(t, 4, 0, func(doc *policy.Document) {
		doc.V = 5
		role := doc.Roles["db-admin"]
		role.ByLabel = true
		doc.Roles["db-admin"] = role
	})}
	q.on(10, func() {
		request := q.SignRequest("alice", "db-admin", "", hour, brokertest.Key(t), func(r *statement.Request) {
			r.Hosts = nil
			r.Labels = map[string]string{"tier": "db"}
		})
		q.File(request)
		q.File(q.Approve("bob", request, nil))
	})
	q.on(40, func() {
		q.revise(func(doc *policy.Document) {
			doc.V = 6
			doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{"db2"}, Labels: map[string]string{"tier": "web"}}}
		})
	})
	q.Write()

	day := func(n statement.Seconds) string { return q.Start.Add(n * statement.Day).String() }
	for _, c := range []struct {
		flags         flags
		hosts, grants int
	}{
		{flags{since: day(0), until: day(30), labels: []string{"tier=web"}}, 2, 0},
		{flags{since: day(0), until: day(50), labels: []string{"tier=web"}}, 3, 1},
		{flags{since: day(0), until: day(50), labels: []string{"tier=db"}}, 2, 1},
		{flags{since: day(45), until: day(50), labels: []string{"tier=db"}}, 1, 0},
		{flags{since: day(0), until: day(50), hosts: []string{"db2"}}, 1, 1},
		{flags{since: day(0), until: day(50), hosts: []string{"web1"}}, 1, 0},
	} {
		p, page := q.reportFor(c.flags)
		if len(p.hosts) != c.hosts || len(p.Accesses) != c.grants || !strings.Contains(page, fmt.Sprintf(`id="grants">%d<`, c.grants)) {
			t.Errorf("%+v: got %d hosts and %d grants, want %d and %d", c.flags, len(p.hosts), len(p.Accesses), c.hosts, c.grants)
		}
	}
}

func TestHostScopedReportIgnoresGapsOutsideItsScope(t *testing.T) {
	s := &scope{hosts: map[statement.HostName][]map[string]string{"db1": {nil}}}
	s.grants = map[string]bool{"g-inside": true, "g-outside": false}
	for _, c := range []struct {
		host        statement.HostName
		grant       broker.GrantID
		state, want verdict.State
	}{
		{"db1", "", verdict.Incomplete, verdict.Incomplete},
		{"db1", "g-lost", verdict.Incomplete, verdict.Incomplete},
		{"", "", verdict.Incomplete, verdict.Incomplete},
		{"", "g-lost", verdict.Incomplete, verdict.Incomplete},
		{"web1", "g-inside", verdict.Incomplete, verdict.Incomplete}, // a gap there may hide how that grant ended
		{"web1", "", verdict.Incomplete, verdict.Verified},
		{"", "g-outside", verdict.Incomplete, verdict.Verified},
		{"web1", "g-outside", verdict.Failed, verdict.Failed},
	} {
		if got := s.narrow(verdict.Of(verdict.Reason{State: c.state, Host: c.host, Grant: c.grant})); got.State != c.want {
			t.Errorf("%+v: got %s", c, got.State)
		}
	}
}

func TestAPeriodWithoutEventsStillShowsItsOpenGrants(t *testing.T) {
	q := eventfulQuarter{Quarter: logtest.NewQuarter(t, 1, 1, nil)} // its only grant lasts for the quarter's first hour
	q.Write()
	_, page := q.reportFor(flags{since: (q.Start + 1800).String(), until: (q.Start + 1860).String()})
	wantText(t, page, `id="grants">1<`, "<br>Approved by p", "</b>, by p")
}
