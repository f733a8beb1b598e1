package witness

import (
	"html"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// number returns the number that the pattern's first group captures, or 0.
func number(pattern, text string) int {
	n, _ := strconv.Atoi(find(pattern, text))
	return n
}

// readTable reads an HTML table of grants and sessions as a user would. It checks what must hold whatever the verdict is.
func (d *driver) readTable(q question, what, table string) answer {
	a := answer{driver: d, q: q, text: what + " " + q.flags() + "\n" + table}
	for markup := range strings.SplitSeq(table, "<tr") {
		id := find(`(g-[a-z2-7]{26}|e-\d+@\w+)`, strings.ReplaceAll(markup, "%40", "@"))
		if id == "" {
			continue
		}
		text := html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(markup, " "))
		row := jsonLine{ID: id, Logins: number(`(\d+) login`, text), SudoRuns: number(`(\d+) sudo run`, text)}
		a.checkCounts(row)
		if slices.ContainsFunc(d.grants, func(g *grant) bool { return g.id == id && !strings.Contains(text, g.command) }) {
			d.fail(what+" shows another command", "%s\n%s", id, a.text)
		}
		a.rows = append(a.rows, row)
	}
	d.counts["rows read in "+what] += len(a.rows)
	return a
}

// checkTable checks that a verified table counts every required use.
func (a answer) checkTable(what string) {
	a.rows = slices.Clone(a.rows)
	runs := 0
	for _, row := range a.rows {
		if strings.HasPrefix(row.ID, "g-") {
			runs += row.SudoRuns
		}
	}
	for _, u := range a.required(a.q) {
		if u.kind == bySudo && !a.q.mayBeDatedLater(u) {
			runs--
		}
		if runs < 0 || (u.kind == byLogin && !a.findUse(u)) {
			a.fail(what+" counts too few logins or sudo runs", "%s\n%s", u, a.text)
		}
	}
	a.checkIDs()
}

// checkReport checks a verified report's list of grants, and the figures on its first page.
func (d *driver) checkReport(q question, page string) {
	a := d.readTable(q, "the report", find(`(?s)id="each-grant"(.*)`, page))
	a.checkTable("the report")
	rows := a.rows
	least := map[string]int{}
	most := map[string]int{"sessions": len(rows)}
	for _, g := range d.grants {
		if slices.ContainsFunc(rows, func(row jsonLine) bool { return row.ID == g.id }) {
			least["grants"]++
			if g.isEmergency {
				least["emergencies"]++
				most["emergencies"]++
			}
		}
	}
	for _, row := range rows {
		if strings.HasPrefix(row.ID, "g-") {
			most["grants"]++
			most["sessions"]--
		}
	}
	for _, u := range d.required(q) {
		if u.kind == bySudo && !q.mayBeDatedLater(u) {
			least["sudo-runs"]++
		} else if u.kind == byBreakglass && u.skew == 0 {
			least["sessions"]++
		}
	}
	for _, u := range d.sudoAttempts {
		if q.hasHost(u.host) && q.overlaps(u.at.widened(datingDelay)) {
			most["sudo-runs"]++
		}
	}

	firstPage := find(`(?s)<h1>(.*?)<h2`, page)
	for _, id := range []string{"grants", "emergencies", "sessions", "sudo-runs"} {
		if n := number(`id="`+id+`">(\d+)`, firstPage); n < least[id] || n > most[id] {
			d.fail("the report miscounts "+id, "%s: want %d to %d\n%s", q.flags(), least[id], most[id], firstPage)
		}
	}
}

// fetchPage is a script that prints one page of `pim-ssh web`. The desk has no curl.
const fetchPage = `coproc web { exec pim-ssh web --no-browser; }
trap "kill $web_PID" EXIT
IFS=/ read -r _ _ address secret _ <&"${web[0]}"
exec 3<>"/dev/tcp/${address/://}"
printf 'GET /%s/%s HTTP/1.0\r\nHost: %s\r\n\r\n' "$secret" "$1" "$address" >&3
cat <&3`

// askWebPage checks the audit log in `pim-ssh web` for the time around a recent use.
func (d *driver) askWebPage() {
	around := d.randomQuestion(20)
	q := question{period: around.period, user: around.user, role: around.role, host: around.host, account: around.account, asked: time.Now()}
	if d.happens(30) {
		q = question{period: period{d.began.Truncate(time.Second), forever}, asked: q.asked}
	}
	query := url.Values{"since": {timestamp(q.since)}, "person": {q.user}, "role": {q.role}, "host": {q.host}, "account": {q.account}}
	if !q.until.Equal(forever) {
		query.Set("until", timestamp(q.until))
	}
	page := d.As(d.t, "frank", "bash", "-ec", fetchPage, "-", "record?complete&"+query.Encode()).Want(d.t, 0).Out

	state := find(`id="log-verdict"[^>]*class="notice (\w*)"`, page)
	d.counts["web pages: "+state]++
	a := d.readTable(q, "the web page", find(`(?s)<table id="grants">(.*?)</table>`, page))
	switch {
	case state == "bad" || !strings.Contains(page, `id="log-verdict"`):
		d.fail("the web page fails on an untampered log", "%s\n%s", q.flags(), page)
	case state == "good" && number(`to (\d+) of`, page) == number(`to \d+ of (\d+)`, page): // the whole list is on this page
		a.checkTable("the web page")
	}
}
