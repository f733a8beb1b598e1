package witness

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/packaging/lab/labtest"
)

// askReport checks `audit report` for the current month. The figures on its first page must be correct whatever the
// verdict is.
func (d *driver) askReport() {
	year, month, _ := time.Now().UTC().Date()
	q := question{period: period{time.Date(year, month, 1, 0, 0, 0, 0, time.UTC), forever}, asked: time.Now()}
	if !q.has(d.began) { // the run began last month, so its figures are split between two reports
		return
	}
	verdict := d.decode(d.pim("frank", "audit report --json --month %d-%02d --out report.html", year, month).Answered(d.t))[0].Verdict
	page := string(d.Get(d.t, "desk", "/home/frank/report.html"))
	firstPage := find(`(?s)<h1>(.*?)<h2`, page)
	d.counts["reports: "+verdict.State]++
	figure := func(pattern string) int {
		n, err := strconv.Atoi(find(pattern, firstPage))
		if err != nil {
			d.t.Fatalf("the report lacks %s:\n%s", pattern, firstPage)
		}
		return n
	}

	incompleteHosts := map[string]bool{}
	for _, r := range verdict.Reasons {
		if r.Host != "" && r.Code != "running" {
			incompleteHosts[r.Host] = true
		}
	}
	if figure(`complete for (\d+) of`) > len(Hosts)-len(incompleteHosts) {
		d.fail("the report counts a host as complete, although its verdict says otherwise", "%v\n%s", incompleteHosts, firstPage)
	}

	removals := 0
	for _, h := range d.hosts {
		removals += h.removals
	}
	if figure(`id="removed">(\d+)`) != removals {
		d.fail("the report miscounts the removed hosts", "want %d\n%s", removals, firstPage)
	}

	if verdict.State == "verified" {
		d.checkReport(q, page)
	}
	d.checkCutOff(find(` cut off: (.*)`, firstPage))
}

// askNarrowReport checks `audit report` for the time around a recent use, possibly filtered by host or by label.
func (d *driver) askNarrowReport() {
	around := d.randomQuestion(20)
	q := question{period: around.period, host: around.host, asked: time.Now()}
	if d.happens(50) {
		q.host = ""
		q.tier = pick(d, "db", "web")
	}
	got := d.pim("frank", "audit report --json --out narrow.html %s", q.flags())
	a := answer{driver: d, q: q, text: "report " + q.flags() + "\n" + got.Out + got.Err}
	// This exit code means that the host is unknown, or that the period has no events. That can be correct, because
	// a use may be logged just after the period ends.
	if got.Code == exitMissing {
		isLogged := func(u *use) bool { return q.has(u.at.until.Add(reportingTime)) }
		if !d.mayBeIncomplete(q) && slices.ContainsFunc(d.required(q), isLogged) {
			d.fail("the report finds nothing in a period with a use", "%s", a.text)
		}
		return
	}
	if got.Code != 0 && got.Code != labtest.ExitIncomplete {
		d.fail("the audit fails on an untampered log", "%s", a.text)
		return
	}

	result := d.decode(got)[0]
	d.counts["narrow reports: "+result.Verdict.State]++
	for _, id := range result.Grants {
		a.rows = append(a.rows, jsonLine{ID: id})
		if !d.mayBeInReport(q, id) {
			d.fail("the report ignores a filter", "%s\n%s", id, a.text)
		}
	}
	if result.Verdict.State == "verified" {
		a.checkIDs()
		d.checkReport(q, string(d.Get(d.t, "desk", "/home/frank/narrow.html")))
	}
}

// mayBeInReport reports whether the grant or break-glass session with this ID could match the hosts and period of q.
func (d *driver) mayBeInReport(q question, id string) bool {
	_, name, _ := strings.Cut(id, "@")
	covered := &grant{hosts: []string{name}, window: q.period}
	if i := slices.IndexFunc(d.grants, func(g *grant) bool { return g.id == id }); i >= 0 {
		covered = d.grants[i]
	}
	isInScope := func(h *host) bool {
		return slices.Contains(covered.hosts, h.name) && q.hasHost(h)
	}
	// A host that had a fault may report the end of a session long after its grant has ended.
	isFaulty := func(h *host) bool { return slices.Contains(covered.hosts, h.name) && len(h.faults) > 0 }
	return slices.ContainsFunc(d.hosts, isInScope) &&
		(q.overlaps(covered.window.widened(reportingTime)) || slices.ContainsFunc(d.hosts, isFaulty))
}

// checkCutOff checks that the users whom the report lists as cut off really cannot log in to any host.
func (d *driver) checkCutOff(names string) {
	for _, user := range leavers {
		if !strings.Contains(names, user) {
			continue
		}
		d.counts["users cut off"]++
		for _, h := range d.hosts {
			if d.logIn(h, user, user, "") {
				d.fail("a user who is cut off can log in", "%s on %s", user, h.name)
			}
		}
	}
}
