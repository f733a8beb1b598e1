package witness

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// askReport checks the report on this month. Its first page must be true whatever the verdict.
func (d *driver) askReport() {
	year, month, _ := time.Now().UTC().Date()
	q := question{period: period{time.Date(year, month, 1, 0, 0, 0, 0, time.UTC), forever}, asked: time.Now()}
	if !q.has(d.began) { // a month has ended during the run, so its figures are split between two reports
		return
	}
	verdict := d.decode(d.pim("frank", "audit report --json --month %d-%02d --out report.html", year, month).Want(d.t, 0))[0].Verdict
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

	doubted := map[string]bool{}
	for _, r := range verdict.Reasons {
		if r.Host != "" && r.Code != "running" {
			doubted[r.Host] = true
		}
	}
	if figure(`complete for (\d+) of`) > len(Hosts)-len(doubted) {
		d.fail("the report calls a host complete that its verdict doubts", "%v\n%s", doubted, firstPage)
	}

	removals := 0
	for _, h := range d.hosts {
		removals += h.removals
	}
	if figure(`id="removed">(\d+)`) != removals {
		d.fail("the report miscounts the removed hosts", "want %d\n%s", removals, firstPage)
	}

	if verdict.State == "verified" {
		a := answer{driver: d, q: q, text: "the report"}
		for _, id := range regexp.MustCompile(`g-[a-z2-7]{26}|e-\d+@\w+`).FindAllString(find(`(?s)id="each-grant"(.*)`, page), -1) {
			a.rows = append(a.rows, line{ID: id})
		}
		a.checkIDs()
		runs := slices.DeleteFunc(d.required(q), func(u *use) bool { return u.kind != bySudo })
		if figure(`id="sudo-runs">(\d+)`) < len(runs) {
			d.fail("the report counts too few sudo runs", "want %d\n%s", len(runs), firstPage)
		}
		for _, u := range d.required(q) {
			if u.kind == byCommand && !strings.Contains(page, u.marker) {
				a.lacks(u)
			}
		}
	}
	d.checkCutOff(find(` cut off: (.*)`, firstPage))
}

// checkCutOff checks that sshd refuses the users whom the report calls cut off.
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
