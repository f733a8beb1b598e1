package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// change is a change that was left behind on a host, such as a new account. A host reports changes whenever a grant
// ends. So a change that was made during several overlapping grants is reported several times.
type change struct {
	At         statement.Time // when the change was first reported
	What       string
	Hosts      []statement.HostName
	Root, Rest []string // users who may have made the change: Root had root access, Rest did not

	grants map[string]bool // for each grant ID, whether the change may have been made under that grant
}

// addChanges fills in the table of changes left behind on hosts. A change that was reported for several grants or hosts
// gets a single row.
func (p *page) addChanges() {
	grants := map[string]*summary.Access{}
	// Take each grant's user and role from the hosts' reports, as a fallback for grants that are not in p.Accesses. A
	// grant that ended just before the period is not in that list, but the host may have reported its changes within
	// the period.
	for _, row := range p.residue {
		grants[row.Report().Grant] = &summary.Access{Person: row.Person, Role: row.Role}
	}
	for _, a := range p.Accesses {
		grants[a.ID] = a
	}

	rows := map[string]*change{}
	for _, c := range p.changesByHost(grants) {
		p.nameAuthors(c, grants)
		key := fmt.Sprintf("%d %q %q %q", p.dayOf(c.At), c.What, c.Root, c.Rest)
		if same := rows[key]; same != nil && !slices.Contains(same.Hosts, c.Hosts[0]) {
			same.Hosts = append(same.Hosts, c.Hosts[0])
			continue
		}
		rows[key] = c
		p.Changes = append(p.Changes, c)
	}
}

func (p *period) changesByHost(grants map[string]*summary.Access) (all []*change) {
	latest := map[[2]string]*change{}
	for _, row := range p.residue {
		report := row.Report()
		found := report.LeftBehind()
		if slices.ContainsFunc(found.Findings, isUnchecked) {
			p.Unchecked++
		}
		for _, what := range describeChanges(found) {
			key := [2]string{row.Actor, what}
			// A host reports the same change once for each overlapping grant, so merge reports with the same host and
			// description. The exception is a grant that began after the first report: its report must be about a new
			// change.
			if c := latest[key]; c == nil || grants[report.Grant].From >= c.At {
				latest[key] = &change{At: row.When(), What: what, Hosts: []statement.HostName{report.Host}, grants: map[string]bool{}}
				all = append(all, latest[key])
			}
			latest[key].addReport(report.Grant, found)
		}
	}
	return all
}

// addReport updates the set of grants that may have caused the change, from the host's report about one grant. The
// report says whether this grant is a possible cause. It also names the grants that were open at the same time. Each of
// those counts as a possible cause too, unless the report about that grant rules it out.
func (c *change) addReport(grant string, found statement.Residue) {
	c.grants[grant] = found.Cleared == ""
	for _, other := range found.Beside {
		if _, isKnown := c.grants[other]; !isKnown {
			c.grants[other] = true
		}
	}
	if found.MoreBeside {
		c.grants["other grants"] = true
	}
}

func (p *period) nameAuthors(c *change, grants map[string]*summary.Access) {
	for id, isPossible := range c.grants {
		switch a := grants[id]; {
		case !isPossible:
		case a == nil || a.Role == "":
			c.Rest = append(c.Rest, "whoever held "+id)
		case a.ReachesEveryAccount():
			c.Root = lists.AppendNew(c.Root, fmt.Sprintf("%s (%s)", a.Person, a.Role))
		default:
			c.Rest = lists.AppendNew(c.Rest, fmt.Sprintf("%s (%s)", a.Person, a.Role))
		}
	}
	slices.Sort(c.Root)
	slices.Sort(c.Rest)
}

func isUnchecked(f statement.Finding) bool {
	return f.Change == statement.ChangeUnknown || f.Change == statement.ChangeLeftOut
}

// describeChanges returns a line for each change, such as "account app added (uid 998, …)".
func describeChanges(found statement.Residue) (lines []string) {
	for _, f := range found.Findings {
		if isUnchecked(f) || isPartOfAccount(f, found.Findings) {
			continue
		}
		parts := strings.SplitN(summary.NeutralText(f), ": ", 3) // the text has the form "CHANGE: SUBJECT: DETAIL"; see statement.ParseFinding
		if f.Change == "" || len(parts) < 3 {
			lines = append(lines, f.Text)
			continue
		}
		subject := strings.Replace(parts[1], "/etc/passwd:", "account ", 1)
		detail, _, _ := strings.Cut(parts[2], " (by ") // drop the "(by …)" note, which differs between grants
		lines = append(lines, fmt.Sprintf("%s %s (%s)", subject, parts[0], strings.TrimPrefix(detail, "account, ")))
	}
	if found.More > 0 {
		lines = append(lines, text.Count(found.More, "further change")+" that the host did not list")
	}
	return lines
}

// accountPart matches the side effects of useradd and userdel: changes to the shadow files, to the account's own group,
// and to its shell startup files. Whichever capture group matches holds the account name.
var accountPart = text.LazyRegexp(`^(?:planted|removed): (?:/etc/g?shadow:([^:]+): |` +
	`/etc/group:([^:]+): group, gid \d+, members ?(?:$| \()|/home/([^/]+)/[^/:]+: shell start)`)

func isPartOfAccount(f statement.Finding, all []statement.Finding) bool {
	match := accountPart().FindStringSubmatch(f.Text)
	if match == nil {
		return false
	}
	account := fmt.Sprintf("%s: /etc/passwd:%s: ", f.Change, cmp.Or(match[1:]...))
	return slices.ContainsFunc(all, func(other statement.Finding) bool { return strings.HasPrefix(other.Text, account) })
}
