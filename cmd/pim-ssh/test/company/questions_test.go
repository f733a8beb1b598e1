//go:build root && slow

package company

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
)

// This file has the auditor's random queries. A result with the verdict "verified" must match the company's history.
// Every result must have that verdict, unless the history shows that data may be missing.

// auditQuestion is an audit query: a period and some filters. An empty filter matches everything.
type auditQuestion struct {
	period
	user, role, host, account string
}

func (q auditQuestion) flags() string {
	flags := "--since " + timestamp(q.since)
	if !q.until.Equal(forever) {
		flags += " --until " + timestamp(q.until)
	}
	for _, filter := range [][2]string{{"user", q.user}, {"role", q.role}, {"host", q.host}, {"account", q.account}} {
		if filter[1] != "" {
			flags += " --" + filter[0] + " " + filter[1]
		}
	}
	return flags
}

// mayMatch reports whether the query's result is allowed to include an access.
func (q auditQuestion) mayMatch(a *realAccess) bool {
	return q.fitsFilters(a) && q.widened(rounding).overlaps(period{a.began.since, a.ended.until})
}

// mustMatch reports whether the query's result has to include an access.
func (q auditQuestion) mustMatch(a *realAccess) bool {
	isOnHost := q.host == "" || slices.Contains(a.hosts, q.host)
	return !a.isUncertain && q.fitsFilters(a) && isOnHost && q.widened(-rounding).overlaps(period{a.began.until, a.ended.since})
}

func (q auditQuestion) fitsFilters(a *realAccess) bool {
	return (q.user == "" || q.user == a.user) && (q.role == "" || q.role == a.role) &&
		(q.host == "" || a.isByLabel || slices.Contains(a.hosts, q.host)) && (q.account == "" || len(a.hosts) > 0)
}

// clockTolerance is the margin that a verdict may add to a period to allow for clock skew.
const clockTolerance = 5 * time.Minute

// mayBeIncomplete reports whether the verdict "incomplete" is acceptable, because a gap, a silent host or an open grant
// overlaps the query. A grant's row counts all its sessions, so a gap outside the period can matter too.
func (c *company) mayBeIncomplete(q auditQuestion) bool {
	q.period = q.widened(clockTolerance)
	gaps := c.history.gaps(q.host)
	for _, a := range c.history.accesses {
		if q.mayMatch(a) && a.ended.until.After(c.now()) {
			return true
		}
		window := period{a.granted.since, a.began.until.Add(longestGrant)}
		if a.related != "" {
			window = window.widened(longestGrant)
		}
		isRelevant := a.role == "root" && q.fitsFilters(a) && q.overlaps(window)
		if isRelevant && (window.until.After(c.now()) || slices.ContainsFunc(gaps, window.overlaps)) {
			return true
		}
	}
	return slices.ContainsFunc(gaps, q.overlaps)
}

func anyOf[T any](c *company, all ...T) T { return all[c.choices.IntN(len(all))] }

// randomQuestion returns a query for a period around an access, or just before or after it. Most of its filters match
// that access.
func (c *company) randomQuestion(about *realAccess) (q auditQuestion) {
	distance := func() time.Duration { return anyOf(c, time.Minute, time.Minute, time.Hour, 9*time.Hour, 2*day, 30*day) }
	at := about.began.until.Truncate(time.Second)
	q.period = period{at.Add(-distance()), at.Add(distance())}
	switch c.choices.IntN(8) {
	case 0:
		q.until = forever
	case 1:
		q.period = period{q.since.Add(-distance()), q.since}
	case 2:
		if q.until.Before(c.now()) {
			q.period = period{q.until, q.until.Add(distance())}
		}
	}
	if c.choices.IntN(5) == 0 {
		about = anyOf(c, c.history.accesses...)
	}
	q.user = anyOf(c, "", "", about.user)
	q.role = anyOf(c, "", "", about.role)
	if len(about.hosts) > 0 {
		q.host = anyOf(c, "", "", anyOf(c, about.hosts...), anyOf(c, c.hostNames()...))
	}
	return q
}

// askQuestions runs count random queries and one report about the accesses since a time. Accesses to hosts are chosen
// four times as often as the others.
func (c *company) askQuestions(count int, since time.Time) {
	var subjects []*realAccess
	for _, a := range c.history.accesses {
		if a.granted.until.After(since) {
			subjects = append(subjects, a)
			if len(a.hosts) > 0 {
				subjects = append(subjects, a, a, a)
			}
		}
	}
	if len(subjects) == 0 {
		return
	}
	for range count {
		ask := anyOf(c, c.askGrants, c.askGrants, c.askGrants, c.askSearch, c.askEvidence, c.askEvents)
		ask(c.randomQuestion(anyOf(c, subjects...)))
	}
	c.askReport(anyOf(c, subjects...).granted.since)
}

// askAboutIncident queries the first access of each role since a time. Each query is as narrow as possible, so that
// unrelated grants and gaps do not make its verdict incomplete.
func (c *company) askAboutIncident(since time.Time) {
	isAsked := map[string]bool{}
	for _, a := range c.history.accesses {
		if isAsked[a.role] || a.id == "" || a.granted.until.Before(since) {
			continue
		}
		isAsked[a.role] = true
		q := auditQuestion{period: a.began.widened(time.Minute), user: a.user, role: a.role}
		if len(a.hosts) > 0 {
			q.host = a.hosts[0]
		}
		c.askGrants(q)
		if a.role == "" { // the incident must not make the verdict for other hosts incomplete
			q.host = anyOf(c, slices.DeleteFunc(c.hostNames(), func(name string) bool { return name == q.host })...)
			c.askGrants(q)
		} else if len(a.hosts) > 0 && !a.isUncertain {
			c.askHistory(a)
		}
	}
	c.askQuestions(4, since.Add(-time.Minute))
}

// askBetweenGaps runs an unfiltered query for each period between the gaps in the audit log.
func (c *company) askBetweenGaps() {
	gaps := append(c.history.gaps(""), period{c.now(), forever})
	slices.SortFunc(gaps, func(a, b period) int { return a.since.Compare(b.since) })
	since := c.setUpAt
	for _, gap := range gaps {
		gap = gap.widened(3 * longestGrant)
		if gap.since.Sub(since) > time.Minute {
			c.askGrants(auditQuestion{period: period{since, gap.since}})
		}
		if gap.until.After(since) {
			since = gap.until
		}
	}
}

// auditLine holds the fields that the checks read from the audit commands' JSON output.
type auditLine struct {
	ID, Person, Role string
	Approvers        []string
	Logins           int
	Outside          int `json:"uses_outside_period"`
	SudoRuns         int `json:"sudo_runs"`
	Command          string
	ExitStatus       *int `json:"exit_status"`
	File             string
	NotRecorded      int `json:"not_recorded"`
	Accesses         []struct{ ID string }
	Verdict          struct{ State string }
}

// audit runs a command as the auditor, and requests the auditor role if the command needs it.
func (c *company) audit(line string) outcome {
	kills := c.kills
	c.kills = nil // killing audit commands would only slow the test down
	defer func() { c.kills = kills }()
	auditor := c.as("frank")
	o := auditor.try("%s", line)
	if o.code != 0 && strings.Contains(o.stderr, "pim-ssh request auditor") {
		auditor.followHint(o, new(1))
		o = auditor.try("%s", line)
	}
	return o
}

// ask runs an audit command and checks its verdict. If the verdict is "verified", compare must accept the result. An
// unexpected "incomplete" is retried, because hosts may still be reconnecting.
func (c *company) ask(q auditQuestion, command string, compare func([]auditLine) error) {
	name := "audit " + strings.Fields(command)[0]
	c.await(name+" is not verified, although nothing is missing", func() error {
		o := c.audit("audit " + strings.Replace(command, "OUT", c.newName("../answer"), 1) + " --json")
		lines := decodeLines[auditLine](c, o)
		isEmpty := o.code == broker.Missing.ExitCode()
		if len(lines) == 0 && !isEmpty {
			c.fail(name+" gives no verdict", o)
		}
		switch {
		case !isEmpty && lines[len(lines)-1].Verdict.State == "verified":
			if err := cmp.Or(compare(lines), o.err()); err != nil {
				c.fail(name+" is verified, but wrong", fmt.Sprintf("%v\n%s", err, o))
			}
			c.markReached(name + " is verified")
		case c.mayBeIncomplete(q):
			c.markReached(name + " is incomplete")
		case !isEmpty || slices.ContainsFunc(c.history.accesses, q.mustMatch):
			return fmt.Errorf("it is %s, and the real gaps are %s\n%s", timestamp(c.now()), c.history.gaps(q.host), o)
		}
		return nil
	})
}

// compareIDs checks that ids has every access for which must is true, none for which may is false, and no duplicates.
func (c *company) compareIDs(ids []string, must, may func(*realAccess) bool) error {
	for i, id := range ids {
		if a := c.history.find(id); (a != nil && !may(a)) || slices.Contains(ids[:i], id) {
			return fmt.Errorf("%s does not belong in it: %v", id, a)
		}
	}
	for _, a := range c.history.accesses {
		if a.id != "" && must(a) && !slices.Contains(ids, a.id) {
			return fmt.Errorf("it lacks %v", a)
		}
	}
	unknown := countFunc(ids, func(id string) bool { return c.history.find(id) == nil })
	backups := slices.DeleteFunc(slices.Clone(c.history.accesses), func(a *realAccess) bool { return a.id != "" })
	return compareCount("grants of the backup job", unknown, backups, must, may)
}

func (a *realAccess) String() string {
	return fmt.Sprintf("%s (%s as %s on %s, approved by %s, began %s, ended %s, logins on %s)", a.id, a.user, a.role, a.hosts,
		a.approver, a.began, a.ended, a.logins)
}

func countFunc[T any](all []T, counts func(T) bool) (n int) {
	for _, one := range all {
		if counts(one) {
			n++
		}
	}
	return n
}

func compareCount[T any](what string, shown int, all []T, must, may func(T) bool) error {
	least := countFunc(all, must)
	most := countFunc(all, may)
	if shown < least || shown > most {
		return fmt.Errorf("it counts %d %s, but there were at least %d and at most %d", shown, what, least, most)
	}
	return nil
}

func (c *company) askGrants(q auditQuestion) {
	q.account = anyOf(c, "", "", "", "root")
	c.ask(q, "grants --with-verdict "+q.flags()+anyOf(c, "", "", " --no-index"), func(lines []auditLine) error {
		var ids []string
		for _, row := range lines[:len(lines)-1] {
			ids = append(ids, row.ID)
			a := c.history.find(row.ID)
			if a == nil {
				a = &realAccess{user: policy.BackupJob, role: policy.BackupJob}
			}
			logins := countFunc(a.logins, func(host string) bool { return q.host == "" || host == q.host })
			if row.Person != a.user || row.Role != a.role || strings.Join(row.Approvers, ",") != a.approver || row.Logins+row.Outside != logins {
				return fmt.Errorf("its row differs from %v", a)
			}
			if row.Command != a.command || !reflect.DeepEqual(row.ExitStatus, a.exitStatus) || row.SudoRuns > 0 {
				return fmt.Errorf("its row does not show the command %q of %v", a.command, a)
			}
		}
		return c.compareIDs(ids, q.mustMatch, q.mayMatch)
	})
}

// askHistory checks that audit show gives the verdict "verified" only if its output includes the grant.
func (c *company) askHistory(a *realAccess) {
	o := c.audit("audit show --json " + a.id)
	for _, line := range decodeLines[auditLine](c, o) {
		if line.Verdict.State == "verified" && !strings.Contains(o.stdout, `"kind":"GrantOpened"`) {
			c.fail("audit show is verified, but lacks the grant", o)
		}
		c.markReached("audit show is " + line.Verdict.State)
	}
}

// withExtensions returns a filter like mayMatch that also accepts a grant if its extension, or the grant that it extends,
// may match.
func (c *company) withExtensions(q auditQuestion) func(*realAccess) bool {
	return func(a *realAccess) bool {
		return q.mayMatch(a) || (a.related != "" && q.mayMatch(c.history.find(a.related)))
	}
}

// askSearch checks audit play --search. The company records no sessions, so every access must count as not recorded.
func (c *company) askSearch(q auditQuestion) {
	c.ask(q, "play --search passwd "+q.flags(), func(lines []auditLine) error {
		return compareCount("accesses", lines[len(lines)-1].NotRecorded, c.history.accesses, q.mustMatch, c.withExtensions(q))
	})
}

func (c *company) askEvidence(q auditQuestion) {
	c.ask(q, "evidence --out OUT "+q.flags()+anyOf(c, "", " --all-reports"), func(lines []auditLine) error {
		var ids []string
		for _, a := range lines[0].Accesses {
			ids = append(ids, a.ID)
		}
		return c.compareIDs(ids, q.mustMatch, c.withExtensions(q))
	})
}

// askEvents checks the grants and blocks in audit list. That command gives no verdict, so events that a restore has lost
// are allowed to be missing.
func (c *company) askEvents(q auditQuestion) {
	q.host = ""
	o := c.audit("audit list --json " + q.flags())
	if !o.isDone() && o.code != broker.Missing.ExitCode() {
		c.fail("audit list fails", o)
	}
	var grants, blocks []string
	for _, e := range decodeLines[map[string]any](c, o) {
		switch e["kind"] {
		case "GrantOpened":
			grants = append(grants, e["grant"].(map[string]any)["id"].(string))
		case "KeysBlocked":
			blocks = append(blocks, fmt.Sprint(e["person"], " blocked ", e["of"]))
		}
	}
	isKept := func(at period) bool {
		return q.contains(at.widened(rounding)) && !slices.ContainsFunc(c.history.restores(), at.overlaps)
	}
	err := c.compareIDs(grants,
		func(a *realAccess) bool {
			return a.role != "" && !a.isUncertain && q.fitsFilters(a) && isKept(a.granted)
		},
		func(a *realAccess) bool { return q.fitsFilters(a) && q.overlaps(a.granted.widened(rounding)) })
	for _, b := range c.history.blocks {
		fits := b.user != "" && q.role == "" && slices.Contains([]string{"", b.user, b.by}, q.user)
		if fits && isKept(b.at) && !slices.Contains(blocks, b.by+" blocked "+b.user) {
			err = errors.Join(err, fmt.Errorf("it lacks the block of %s", b.user))
		}
	}
	if err != nil {
		c.fail("audit list is wrong", fmt.Sprintf("%v\nit has %s and %q", err, grants, blocks))
	}
}
