package report

import (
	"cmp"
	_ "embed"
	"html/template"
	"io"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
	"pim-ssh/cmd/pim-ssh/userview"
)

//go:embed report.html
var pageText string

// page is what report.html shows.
type page struct {
	*period
	Head           statement.LogHead
	Deployment     statement.Hash
	DeploymentName string
	Revision       uint64
	All            roleCounts
	Roles          []*roleCounts // roles that give root come first, then the most used
	Uses           []*use
	Unreviewed     int // number of emergency grants and sessions without a review
	Changes        []*change
	Leavers        []*leaver
	CutOff         []string
	NotCutOff      []string // users who were meant to lose access, but may still have it
	UsedLate       []statement.Person
	Fleet          fleet

	CouldRequest, CouldBeRoot []statement.Person

	LongestWait          statement.Seconds
	Commands, Privileges []bar
	Unused               []unused
	Idle, Eligible       int
}

// bar is one bar of a chart. Percent is its length relative to the longest bar.
type bar struct {
	Label   string
	N       int
	Percent int
}

// unused lists the users who were eligible for a role but had no grant for it.
type unused struct {
	Role     statement.RoleName
	Eligible int
	People   []statement.Person
}

const (
	maxBars    = 15
	maxReasons = 100
)

func (p *period) render(to io.Writer, head statement.LogHead) error {
	p.closeDays(p.dayOf(p.end()) + 1)
	p.noteEligible(p.policy(), p.end()+1)
	p.separateDrills()

	whole := page{period: p, Head: head, Deployment: p.chain.Deployment(), Revision: p.policy().Revision,
		DeploymentName: p.policy().Name, Commands: mostFrequent(p.commands)}
	whole.addRoles()
	whole.addEligible()
	whole.addUnused()
	whole.addChanges()
	whole.addLeavers()
	whole.addHosts()
	for _, one := range p.Unapproved {
		if one.ReviewedBy == "" {
			whole.Unreviewed++
		}
	}

	t, err := template.New("").Funcs(template.FuncMap{
		"span": statement.Seconds.Text, "text": term.Text, "exact": term.Exact, "share": percent[int], "wait": percent[statement.Seconds],
		"date": date, "count": text.Count, "about": roughly, "brief": brief, "ending": ending,
		"some": some[string], "users": some[statement.Person], "hosts": some[statement.HostName],
		"names": func(people []statement.Person) string { return text.Join(people, ", ") },
		"min":   func(a, b int) int { return min(a, b) },
	}).Parse(pageText + reviewsText)
	if err != nil {
		return err
	}
	return t.Execute(to, &whole)
}

func date(at statement.Time) string { return at.Std().Format("2006-01-02 15:04") }

var (
	fingerprint = text.LazyRegexp(`(?:(?:the )?(pass)?key )?SHA256:[A-Za-z0-9+/]{43}`)
	expiry      = text.LazyRegexp(`(?:^|; )the policy expires [0-9TZ:-]+(?:, was [0-9TZ:-]+)?`)
)

// brief leaves out of a line what only the JSON has: fingerprints, and the policy's new expiry date.
func brief(line string) string {
	return text.Printable(expiry().ReplaceAllString(fingerprint().ReplaceAllString(line, "a ${1}key"), ""))
}

// ending says how an access ended, without the time, which has its own column.
func ending(a summary.Access) string {
	a.Until = a.EndedAt
	return term.Text(cli.PlainStateOf(a.Ending(), a.Command))
}

func some[T ~string](names []T) string { return text.Printable(summary.Some(names, ", ")) }

// roughly rounds a duration to minutes, hours or days.
func roughly(d statement.Seconds) string {
	hours := d.Std().Hours()
	switch {
	case hours >= 48:
		return text.Count(int(hours/24+0.5), "day")
	case hours >= 2:
		return text.Count(int(hours+0.5), "hour")
	}
	return text.Count(max(1, int(hours*60+0.5)), "minute")
}

// percent rounds up, so that a tiny share still gets a visible bar.
func percent[T ~int | ~int64](n, of T) int { return int((100*n + max(of, 1) - 1) / max(of, 1)) }

func mostFrequent(counts map[string]int) []bar {
	names := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(counts[b]-counts[a], cmp.Compare(a, b))
	})
	var bars []bar
	for _, name := range names[:min(len(names), maxBars)] {
		bars = append(bars, bar{Label: name, N: counts[name], Percent: percent(counts[name], counts[names[0]])})
	}
	return bars
}

func (p *page) addRoles() {
	p.Roles = slices.SortedFunc(maps.Values(p.roles), func(a, b *roleCounts) int {
		switch {
		case a.givesRoot && !b.givesRoot:
			return -1
		case b.givesRoot && !a.givesRoot:
			return 1
		}
		return cmp.Or(b.Grants-a.Grants, cmp.Compare(a.Name, b.Name))
	})

	p.All.uses = map[statement.Person]*use{}
	for _, r := range p.Roles {
		p.All.Grants += r.Grants
		p.All.Approved += r.Approved
		p.All.Denied += r.Denied
		p.All.waits = append(p.All.waits, r.waits...)
		p.LongestWait = max(p.LongestWait, r.Wait(95))
		for user, u := range r.uses {
			total := lists.GetOrAdd(p.All.uses, user)
			total.Grants += u.Grants
			total.Approvers = append(total.Approvers, u.Approvers...)
			p.Uses = append(p.Uses, u)
		}
	}
	slices.SortStableFunc(p.Uses, func(a, b *use) int { return cmp.Compare(a.User, b.User) })
}

func (p *page) addEligible() {
	givesRoot := map[statement.Person]bool{}
	for _, r := range p.Roles {
		for name := range r.Eligible {
			givesRoot[name] = givesRoot[name] || r.givesRoot
		}
	}
	for _, name := range lists.SortedKeys(givesRoot) {
		if !slices.Contains(p.ByProvider, name) {
			p.CouldRequest = append(p.CouldRequest, name)
		}
		if givesRoot[name] {
			p.CouldBeRoot = append(p.CouldBeRoot, name)
		}
	}
	slices.Sort(p.ByProvider)
}

// Holders lists who had a right for a role, with dates for those who did not have it for the whole period.
func (p *page) Holders(r *roleCounts, right tenures) (names []statement.Person) {
	for _, name := range lists.SortedKeys(right) {
		var limits []string
		if from := right[name].from; from > r.since {
			limits = append(limits, from.Std().Format("from 2006-01-02"))
		}
		if until := right[name].until; until <= p.end() {
			limits = append(limits, until.Std().Format("until 2006-01-02"))
		}
		if len(limits) > 0 {
			name += statement.Person(" (" + strings.Join(limits, " ") + ")")
		}
		names = append(names, name)
	}
	return names
}

func (p *page) addUnused() {
	doc := p.policy()
	for _, name := range lists.SortedKeys(doc.Roles) {
		if doc.Roles[name].Emergency || !p.Scope.hasRole(doc.Roles[name]) {
			continue
		}
		eligible := doc.EligiblePeople(name, cmp.Or(p.Last, p.end()))
		u := unused{name, len(eligible),
			slices.DeleteFunc(eligible, func(person statement.Person) bool { return p.role(name).uses[person] != nil })}
		p.Idle += len(u.People)
		p.Eligible += u.Eligible
		if len(u.People) > 0 {
			p.Unused = append(p.Unused, u)
		}
	}
}

// Period returns the flags that select the period.
func (p *page) Period() string {
	return strings.ReplaceAll("--since "+p.since.String()+" --until "+p.until.String(), "T00:00:00Z", "")
}

// StandingAtEnd returns the number of standing privileges that hosts last reported.
func (p *page) StandingAtEnd() int { return p.standingByDay[len(p.standingByDay)-1] }

// Admins returns the permanent admins.
func (p *page) Admins() []userview.Admins { return userview.PermanentAdmins(p.policy()) }

// Wait returns a percentile of the time that users waited from request to grant. For example, Wait(50) is the median.
// It uses the nearest-rank method.
func (r *roleCounts) Wait(percentile int) statement.Seconds {
	if len(r.waits) == 0 {
		return 0
	}
	slices.Sort(r.waits)
	return r.waits[(len(r.waits)*percentile+99)/100-1]
}
