//go:build root && slow

package company

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

var reportedID = regexp.MustCompile(`g-[a-z2-7]{26}|e-\d+@[\w-]+`)

// askReport checks audit report for the month or quarter that contains a time. The verdict comes from the JSON output,
// and the counts from the HTML page.
func (c *company) askReport(at time.Time) {
	year, month, _ := at.UTC().Date()
	flag := fmt.Sprintf("--month %d-%02d", year, month)
	months := anyOf(c, 1, 1, 3)
	if months == 3 {
		month -= (month - 1) % 3
		flag = fmt.Sprintf("--quarter %d-Q%d", year, 1+month/3)
	}
	start := time.Date(year, month, 1, 0, 0, 0, 0, time.UTC)
	q := auditQuestion{period: period{start, start.AddDate(0, months, 0)}}
	c.ask(q, "report --out OUT.html "+flag, func(lines []auditLine) error { return c.compareReport(q, c.read(lines[0].File)) })
}

func (c *company) compareReport(q auditQuestion, page string) error {
	figure := func(pattern string) int {
		found := regexp.MustCompile(pattern).FindStringSubmatch(page)
		if found == nil {
			c.fail("the report lacks "+pattern, page)
		}
		n, err := strconv.Atoi(found[1])
		c.must(err)
		return n
	}
	named := func(id string) int { return figure(`id="` + id + `">(\d+)<`) }
	var grants, approved, sessions []*realAccess
	grantsOf := map[string][]*realAccess{}
	for _, a := range c.history.accesses {
		if a.role == "" {
			sessions = append(sessions, a)
			continue
		}
		grants = append(grants, a)
		grantsOf[a.user] = append(grantsOf[a.user], a)
		if a.approver != "" {
			approved = append(approved, a)
		}
	}
	must := q.mustMatch
	may := c.withExtensions(q)
	commands := 0
	if strings.Contains(page, `id="single-commands"`) {
		commands = named("single-commands")
	}
	isShell := func(a *realAccess) bool { return a.command == "" }
	_, rows, _ := strings.Cut(page, `id="each-grant"`)
	ids := slices.Compact(slices.Sorted(slices.Values(reportedID.FindAllString(rows, -1))))
	return errors.Join(
		c.compareIDs(ids, must, may),
		compareCount("grants", named("grants"), grants, must, may),
		compareCount("approved grants", named("approved"), approved, must, may),
		compareCount("grants for one command", commands, slices.DeleteFunc(slices.Clone(grants), isShell), must, may),
		compareCount("sudo runs", named("sudo-runs"), nil, must, may),
		compareCount("console sessions", named("sessions"), sessions, must, may),
		compareCount("emergency grants", named("emergencies"), nil, must, may),
		compareUsers("users with a grant", named("users"), grantsOf, must, may),
		compareUsers("eligible users", figure(`(\d+)</b> listed users? could request`), c.history.eligible,
			q.widened(-revisionTime).overlaps, q.widened(revisionTime).overlaps),
		c.compareBlocks(q, named("blocks"), named("cut-off")),
	)
}

// revisionTime is the longest time that a revision needs to take effect, including its delay and any step that runs
// meanwhile.
const revisionTime = 12 * time.Hour

// compareUsers is like compareCount, but counts users: a user counts if at least one of their facts does.
func compareUsers[T any](what string, shown int, facts map[string][]T, must, may func(T) bool) error {
	return compareCount(what, shown, slices.Collect(maps.Values(facts)),
		func(own []T) bool { return slices.ContainsFunc(own, must) },
		func(own []T) bool { return slices.ContainsFunc(own, may) })
}

func (c *company) compareBlocks(q auditQuestion, blocks, cutOff int) error {
	must := func(b realBlock) bool { return b.user != "" && q.contains(b.at.widened(rounding)) }
	may := func(b realBlock) bool { return q.overlaps(b.at.widened(rounding)) }
	mustBeCutOff := func(b realBlock) bool { return must(b) && slices.Contains(c.leavers, b.user) }
	mayBeCutOff := func(b realBlock) bool {
		hasNewLaptop := slices.Contains(c.stewards, b.user) && q.contains(b.at.widened(revisionTime))
		return q.overlaps(b.at.widened(revisionTime)) && !hasNewLaptop
	}
	return errors.Join(
		compareCount("blocks", blocks, c.history.blocks, must, may),
		compareCount("users who were cut off", cutOff, c.history.blocks, mustBeCutOff, mayBeCutOff),
	)
}
