package witness

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// These two limits are documented in SECURITY.md, under "Verified". They are the only reasons why a verified answer may
// omit a use.
const (
	reportingTime  = 15 * time.Second
	clockTolerance = 2 * time.Minute
)

// datingDelay is how much later than sudo the agent may date a run.
const datingDelay = 2 * time.Second

// mayBeDatedLater reports whether u is a sudo run so near q's end that its row may count it as outside the period.
func (q question) mayBeDatedLater(u *use) bool {
	return u.kind == bySudo && u.at.until.Add(datingDelay).After(q.until)
}

// mayBeHidden reports whether SECURITY.md allows a verified answer to q to omit u, even though u is in its period.
func (d *driver) mayBeHidden(q question, u *use) bool {
	isJustBefore := func(at time.Time) bool { return period{u.at.since, u.at.until.Add(reportingTime)}.has(at) }
	mayBeLost := func(g *grant) bool { return slices.ContainsFunc(d.restores, g.window.has) }
	hasNoLoggedGrant := u.kind == byBreakglass || slices.ContainsFunc(d.allowing(u), mayBeLost)
	mayBeInTransit := isJustBefore(q.asked) && !u.host.isSilent
	if hasNoLoggedGrant && (mayBeInTransit || slices.ContainsFunc(u.host.lossTimes, isJustBefore)) {
		return true
	}

	dated := u.at.shifted(u.skew)
	isContradicted := u.skew > 0 || dated.until.Add(clockTolerance).Before(d.began)
	switch {
	case u.skew == 0:
		return false
	case isContradicted: // the audit then dates the use by when its host reported it
		return isJustBefore(q.until)
	}
	return !q.contains(dated)
}

// required returns the logins and sudo runs that a verified answer to q must contain.
func (d *driver) required(q question) []*use {
	return slices.DeleteFunc(slices.Clone(d.uses), func(u *use) bool {
		hasOtherRole := func(g *grant) bool { return g.name != q.role }
		hasRole := q.role == "" || (u.kind != byBreakglass && !slices.ContainsFunc(d.allowing(u), hasOtherRole))
		matches := hasRole && (q.user == "" || slices.Contains(u.users, q.user)) && cmp.Or(q.host, u.host.name) == u.host.name &&
			(cmp.Or(q.account, u.account) == u.account || u.kind == byBreakglass) && cmp.Or(q.tier, u.tier) == u.tier
		return !matches || !q.contains(u.at) || d.mayBeHidden(q, u)
	})
}

// answer is the output of an audit command whose verdict was "verified", together with the question that was asked.
type answer struct {
	*driver
	q    question
	rows []jsonLine
	text string
}

// failMissing fails the test because the answer does not contain u.
func (a answer) failMissing(u *use) {
	a.fail("a verified answer lacks a "+string(u.kind)+a.circumstances(u), "%s\n%s", u, a.text)
}

// circumstances returns a suffix for the kind of a failure, which names its likely cause. Only the first failure of
// each kind is printed, so without the suffix one bug could hide another.
func (a answer) circumstances(u *use) string {
	switch {
	case u.skew != 0:
		return " with a wrong date"
	case a.q.account != "" && u.kind != byBreakglass:
		return " under --account"
	case u.wasCut:
		return " on a host that was cut off"
	}
	return ""
}

// isAllowed reports whether the row is for one of the grants under which u could have happened.
func (a answer) isAllowed(u *use, row jsonLine) bool {
	return slices.ContainsFunc(a.allowing(u), func(g *grant) bool { return g.id == row.ID })
}

// checkRows checks that the rows of `audit grants` match the filters, and that they contain every required use.
func (a answer) checkRows() {
	for _, row := range a.rows {
		isOfUser := cmp.Or(a.q.user, row.Person) == row.Person || slices.Contains(row.Custodians, a.q.user)
		if !isOfUser || cmp.Or(a.q.role, row.Role) != row.Role {
			a.fail("a verified answer ignores a filter", "%s\n%s", row.ID, a.text)
		}
		a.checkCommand(row)
		a.checkCounts(row)
	}

	for _, u := range a.required(a.q) {
		a.counts["uses looked for"]++
		if !a.findUse(u) {
			a.failMissing(u)
		}
	}
}

// checkCounts checks that a grant's row counts no more than its holder tried in the question's period, on its hosts.
func (a answer) checkCounts(row jsonLine) {
	i := slices.IndexFunc(a.grants, func(g *grant) bool { return g.id == row.ID })
	if i < 0 {
		return
	}
	most := func(attempts []use) (n int) {
		for _, u := range attempts {
			if u.users[0] == a.grants[i].user && a.q.hasHost(u.host) && a.q.overlaps(u.at.widened(datingDelay)) {
				n++
			}
		}
		return n
	}
	if row.Logins > most(a.loginAttempts) || row.SudoRuns > most(a.sudoAttempts) {
		a.fail("a row counts uses from another period or host", "%s\n%s", row.ID, a.text)
	}
}

// findUse reports whether one of the rows accounts for u. For a login it decrements that row's count, so that one
// reported login cannot account for two real ones.
func (a answer) findUse(u *use) bool {
	for i, row := range a.rows {
		switch u.kind {
		case bySudo:
			if a.hasCommand(row, u) || (row.Outside > 0 && a.q.mayBeDatedLater(u) && a.isAllowed(u, row)) {
				return true
			}
		case byCommand:
			if a.isAllowed(u, row) && showsEnd(row, u) {
				return true
			}
		case byRootsSudo, byGroup:
			if a.isAllowed(u, row) {
				return true
			}
		case byLogin, byBreakglass:
			if row.Logins > 0 && (a.isAllowed(u, row) || isSession(row, u)) {
				a.rows[i].Logins--
				return true
			}
		}
	}
	return false
}

// hasCommand reports whether the row lists the sudo run u. It fails the test if the run's details there are wrong.
func (a answer) hasCommand(row jsonLine, u *use) bool {
	for _, c := range row.Commands {
		if u.isSu && strings.HasSuffix(c.Command, "su - "+u.account) && c.Host == u.host.name && a.isAllowed(u, row) {
			return true
		}
		if !strings.Contains(c.Command, u.marker) {
			continue
		}
		if !a.isAllowed(u, row) {
			a.fail("a sudo run is under a grant that did not allow it", "%s\n%s", u, a.text)
		}
		if c.Host != u.host.name || c.Account != u.account || !strings.Contains(c.Command, u.group) {
			a.fail("a sudo run has the wrong host, account or group", "%s\n%s", u, a.text)
		}
		return true
	}
	return false
}

// isSession reports whether the row describes the break-glass session u.
func isSession(row jsonLine, u *use) bool {
	dated := u.at.shifted(u.skew)
	if u.skew > 0 { // the agent does not report a date that is still in the future
		dated.since = u.at.since
	}
	return strings.HasSuffix(row.ID, "@"+u.host.name) && slices.Equal(row.Custodians, u.users) && dated.widened(time.Second).has(row.From)
}

// checkModes checks that the answer names each host that was in observe mode.
func (a answer) checkModes(last jsonLine) {
	for _, h := range a.hosts {
		isNamed := slices.Contains(last.NotEnforced, struct{ Host string }{h.name})
		mustBeNamed := func(at time.Time) bool {
			reported := period{at, at}.widened(reportingTime)
			return a.q.contains(reported) && !reported.has(a.q.asked) && !slices.ContainsFunc(h.lossTimes, reported.has)
		}
		if !isNamed && cmp.Or(a.q.host, h.name) == h.name && slices.ContainsFunc(h.observed, mustBeNamed) {
			a.fail("a verified answer does not say that a host was in observe mode", "%s\n%s", h.name, a.text)
		}
	}
}

// checkIDs checks that the answer has a row for every required use. It is for answers whose rows have only an ID.
func (a answer) checkIDs() {
	for _, u := range a.required(a.q) {
		a.counts["uses looked for"]++
		i := slices.IndexFunc(a.rows, func(row jsonLine) bool {
			return a.isAllowed(u, row) || (u.kind == byBreakglass && strings.HasSuffix(row.ID, "@"+u.host.name))
		})
		if i < 0 {
			a.failMissing(u)
		} else if u.kind == byBreakglass {
			a.rows[i].ID = "" // each session needs a row of its own
		}
	}
}

// checkEvidence checks that an evidence folder covers every required use. messages holds the folder's signed messages.
func (a answer) checkEvidence(messages string) {
	a.checkIDs()
	for _, u := range a.required(a.q) {
		if (u.kind == bySudo || u.kind == byCommand) && !u.isSu && !strings.Contains(messages, u.marker) {
			a.failMissing(u)
		}
	}
}
