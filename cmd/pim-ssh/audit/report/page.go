package report

import (
	"cmp"
	_ "embed"
	"html/template"
	"io"
	"maps"
	"slices"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/broker/text"
	"pim-ssh/cmd/pim-ssh/audit/standing"
)

//go:embed report.html
var pageText string

// page is what report.html shows.
type page struct {
	*months
	Head                    statement.LogHead
	Deployment              statement.Hash
	Revision                uint64
	All                     roleCounts
	Roles                   []*roleCounts
	LongestWait             statement.Seconds
	Commands                []bar
	Standing, WithoutAnswer []bar
	Unused                  []unused
	NotCounted              []notCounted
	Idle, Eligible          int
	FailedDrills            []*incident
}

// bar is a value with its share of the largest one beside it.
type bar struct {
	Label   string
	N       int
	Percent int
	Day     int // of the month, in a chart by day
}

// unused is who was eligible for a role and had no grant.
type unused struct {
	Role     statement.RoleName
	Eligible int
	People   []statement.Person
}

// notCounted is the directory groups and machines that are eligible for a role.
type notCounted struct {
	Role  statement.RoleName
	Names string
}

const (
	maxCommands  = 15
	maxIncidents = 100 // lines of one table
	maxAccesses  = 1000
)

func (m *months) render(to io.Writer, head statement.LogHead) error {
	m.closeDays(m.dayOf(m.Last) + 1)
	p := page{months: m, Head: head, Deployment: m.chain.Deployment(), Revision: m.policy().Revision,
		Standing: m.dayBars(m.standingByDay), WithoutAnswer: m.dayBars(m.unapprovedByDay), Commands: m.commandBars(),
		FailedDrills: slices.DeleteFunc(slices.Clone(m.Drills), func(d *incident) bool { return d.What == "" })}
	p.addRoles()
	p.addUnused()
	t, err := template.New("").Funcs(template.FuncMap{
		"span": text.Duration, "text": text.Printable, "share": percent[int], "wait": percent[statement.Seconds],
		"date":  func(at statement.Time) string { return at.Std().Format("Jan 2, 15:04") },
		"some":  func(words []string) string { return summary.Some(words, ", ") },
		"names": func(people []statement.Person) string { return text.Join(people, ", ") },
		"first": func(all []*incident) []*incident { return all[:min(len(all), maxIncidents)] },
	}).Parse(pageText)
	if err != nil {
		return err
	}
	return t.Execute(to, &p)
}

// percent rounds up, so that one among thousands still shows.
func percent[T ~int | ~int64](n, of T) int { return int((100*n + max(of, 1) - 1) / max(of, 1)) }

func (m *months) dayBars(values []int) []bar {
	bars := make([]bar, len(m.unapprovedByDay))
	for i := range bars {
		day := m.since.Std().AddDate(0, 0, i)
		bars[i] = bar{Label: day.Format("Jan"), Day: day.Day()}
		if i < len(values) {
			bars[i].N, bars[i].Percent = values[i], percent(values[i], slices.Max(values))
		}
	}
	return bars
}

func (m *months) commandBars() []bar {
	names := slices.SortedFunc(maps.Keys(m.commands), func(a, b string) int {
		return cmp.Or(m.commands[b]-m.commands[a], cmp.Compare(a, b))
	})
	var bars []bar
	for _, name := range names[:min(len(names), maxCommands)] {
		bars = append(bars, bar{Label: name, N: m.commands[name], Percent: percent(m.commands[name], m.commands[names[0]])})
	}
	return bars
}

func (p *page) addRoles() {
	p.Roles = slices.SortedFunc(maps.Values(p.roles), func(a, b *roleCounts) int {
		return cmp.Or(b.Grants-a.Grants, cmp.Compare(a.Name, b.Name))
	})
	p.All.people = map[statement.Person]bool{}
	for _, r := range p.Roles {
		p.All.Grants, p.All.waits = p.All.Grants+r.Grants, append(p.All.waits, r.waits...)
		maps.Copy(p.All.people, r.people)
		p.LongestWait = max(p.LongestWait, r.Wait(95))
	}
}

func (p *page) addUnused() {
	doc := p.policy()
	for _, name := range slices.Sorted(maps.Keys(doc.Roles)) {
		if doc.Roles[name].Emergency {
			continue
		}
		if names := summary.EligibleByProvider(doc, name, p.Last); len(names) > 0 {
			p.NotCounted = append(p.NotCounted, notCounted{name, text.Join(names, ", ")})
		}
		eligible := doc.EligiblePeople(name, p.Last)
		u := unused{name, len(eligible),
			slices.DeleteFunc(eligible, func(person statement.Person) bool { return p.role(name).people[person] })}
		if p.Idle, p.Eligible = p.Idle+len(u.People), p.Eligible+u.Eligible; len(u.People) > 0 {
			p.Unused = append(p.Unused, u)
		}
	}
}

// FirstAccesses returns the grants and entries that the page has room for.
func (p *page) FirstAccesses() []*summary.Access {
	return p.Accesses[:min(len(p.Accesses), maxAccesses)]
}

// Period returns the flags that select the period.
func (p *page) Period() string {
	return p.since.Std().Format("--since 2006-01") + p.until.Std().Format(" --until 2006-01")
}

// People returns how many the policy lists.
func (p *page) People() int { return len(p.policy().People) }

// Admins returns the permanent admins.
func (p *page) Admins() []standing.Admins { return standing.PermanentAdmins(p.policy()) }

// Listed returns how many listed people had a role.
func (p *page) Listed() int { return p.All.People() - p.Unlisted() }

// Unlisted returns how many machines and people of directories had a role.
func (p *page) Unlisted() int { return len(p.unlisted) }

// People returns how many had the role.
func (r *roleCounts) People() int { return len(r.people) }

// Approved returns how many grants waited for approval.
func (r *roleCounts) Approved() int { return len(r.waits) }

// Busiest returns the grants of the busiest hour.
func (r *roleCounts) Busiest() int { return slices.Max(r.Hours[:]) }

// Wait returns a percentile of the time from request to grant, by the nearest rank.
func (r *roleCounts) Wait(percentile int) statement.Seconds {
	if len(r.waits) == 0 {
		return 0
	}
	slices.Sort(r.waits)
	return r.waits[(len(r.waits)*percentile+99)/100-1]
}
