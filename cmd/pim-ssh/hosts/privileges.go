package hosts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// privilege is something that hosts reported as privileged without a grant, as `standing -o json` prints it.
type privilege struct {
	Host statement.HostName `json:"host"`
	// as the host reported it: uid 0, sudo rule, exempt, group, key, password, setuid, capability
	Kind       string         `json:"kind"`
	Subject    string         `json:"subject"`
	Detail     string         `json:"detail"`
	Since      string         `json:"since,omitzero"` // a day; with Seen the first on which the host found it
	Seen       bool           `json:"seen,omitzero"`
	Used       string         `json:"used,omitzero"` // a day
	Void       bool           `json:"void"`          // it gives nothing while the host enforces
	BreakGlass bool           `json:"break_glass"`
	Instead    string         `json:"instead,omitzero"` // the request that would replace it
	ReportedAt statement.Time `json:"said"`             // when the host reported it
}

const (
	breakGlassKind = "break-glass"
	voidMark       = "void while this host enforces"
	// maxReportAge is how old a report may be. Hosts send one a day.
	maxReportAge = 2 * statement.Day
)

// parsePrivilege reads an item of a host's report. One of another form is shown as it is. The item holds comments of
// keys, shells and names of files as somebody chose them, so a date or the mark of void counts only where the host
// itself writes it.
func parsePrivilege(item string, mode statement.Mode) privilege {
	text, used, _ := cutDay(item, "; used ")
	p := privilege{Kind: "unknown", Used: used}
	if before, day, found := cutDay(text, "; seen since "); found {
		text, p.Since, p.Seen = before, day, true
	} else if before, day, found := cutDay(text, "; since "); found {
		text, p.Since = before, day
	}
	parts := strings.SplitN(text, ": ", 3)
	if len(parts) != 3 {
		p.Detail = text
		return p
	}
	p.Kind, p.Subject, p.Detail = parts[0], parts[1], parts[2]
	if kind, detail, found := strings.Cut(p.Detail, ": "); p.Kind == breakGlassKind && found {
		p.Kind, p.Detail, p.BreakGlass = kind, detail, true
	}
	canBeVoid := mode == statement.Enforcing && (p.Kind == "password" || p.Kind == "sudo rule" &&
		!strings.Contains(p.Detail, ", in /run/pim-ssh/"))
	p.Void = canBeVoid && strings.HasSuffix(p.Detail, ", "+voidMark)
	return p
}

// cutDay cuts a day off the end of a text.
func cutDay(text, separator string) (before, day string, found bool) {
	at := len(text) - len(separator) - len(time.DateOnly)
	if at < 0 || !strings.HasPrefix(text[at:], separator) {
		return text, "", false
	}
	day = text[at+len(separator):]
	if _, err := time.Parse(time.DateOnly, day); err != nil {
		return text, "", false
	}
	return text[:at], day, true
}

// inventory is what some hosts reported.
type inventory struct {
	privileges []privilege
	problems   []string // reports that are missing, old or not the host's
}

// readPrivileges reads what one host reported, or all of them when name is empty. Each report is signed by its host: a
// broker can only withhold it, or show an older one.
func readPrivileges(ctx context.Context, c *cli.Connection, name statement.HostName) (inventory, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return inventory{}, err
	}
	hosts, err := c.Hosts(ctx)
	if err != nil {
		return inventory{}, err
	}
	var found inventory
	add := func(shown api.HostReport) error {
		found.add(c, shown, hosts[shown.Host])
		delete(hosts, shown.Host)
		return nil
	}
	if name != "" {
		shown, err := brokers.HostReports(ctx, name)
		if err == nil {
			err = add(shown)
		}
		return found, err
	}
	err = brokers.AllHostReports(ctx, add)
	for _, left := range slices.Sorted(maps.Keys(hosts)) {
		found.problems = append(found.problems, fmt.Sprintf("the broker leaves out %s", left))
	}
	return found, err
}

func (i *inventory) add(c *cli.Connection, shown api.HostReport, host client.Host) {
	now := c.Clock()
	readiness, err := host.Report(shown.Readiness, statement.HostReady)
	standing, standingErr := host.Report(shown.StandingPrivilege, statement.HostPrivileges)
	switch err := errors.Join(err, standingErr); {
	case err != nil:
		i.problems = append(i.problems, fmt.Sprintf("what a broker shows as a report of %s is none: %v", shown.Host,
			err))
		return
	case shown.StandingPrivilege == nil:
		i.problems = append(i.problems, fmt.Sprintf("%s never reported what is privileged there", shown.Host))
		return
	case now > standing.At.Add(maxReportAge):
		i.problems = append(i.problems, fmt.Sprintf("%s reported that last %s", shown.Host, cli.Time(standing.At, now)))
	}
	for _, item := range standing.Items {
		p := parsePrivilege(item, readiness.Mode)
		p.Host, p.ReportedAt = shown.Host, standing.At
		if !p.BreakGlass {
			p.Instead = replacement(c.Policy(), shown.Host, host.Token.Labels, p)
		}
		i.privileges = append(i.privileges, p)
	}
}

// counts reports whether the privilege works now and is not that of custodians.
func (p privilege) counts() bool { return !p.Void && !p.BreakGlass }

// print prints a table each for what counts, what pim-ssh makes void, and break-glass.
func (i inventory) print(c *cli.Connection) {
	for _, part := range []struct {
		title   string
		include func(privilege) bool
	}{
		{"WITHOUT A GRANT", privilege.counts},
		{"VOID", func(p privilege) bool { return p.Void && !p.BreakGlass }},
		{"BREAK-GLASS", func(p privilege) bool { return p.BreakGlass }},
	} {
		var rows [][]string
		for _, p := range i.privileges {
			if !part.include(p) {
				continue
			}
			since := p.Since
			if p.Seen {
				since = "≤ " + since
			}
			rows = append(rows, []string{string(p.Host), p.Kind, p.Subject, strings.TrimSuffix(p.Detail, ", "+voidMark),
				since, p.Used, p.Instead})
		}
		if len(rows) > 0 {
			c.Term.WholeTable([]string{"HOST", part.title, "WHO", "HOW", "SINCE", "USED", "INSTEAD"}, rows)
		}
	}
}

// printProblems names each host without a good report.
func (i inventory) printProblems(c *cli.Connection) {
	for _, problem := range i.problems {
		c.Term.Warn("%s", problem)
	}
}

// check returns the error of `standing --check`: nil when every host reported that nobody is privileged there without a
// grant.
func (i inventory) check() error {
	n := 0
	for _, p := range i.privileges {
		if p.counts() {
			n++
		}
	}
	if n+len(i.problems) == 0 {
		return nil
	}
	return fmt.Errorf("%s, and %s without a good report", cli.Count(n, "standing privilege"),
		cli.Count(len(i.problems), "host"))
}

// replacement returns the request that would replace a privilege: for a role that reaches the host, gives as much, and
// that a person who has the privilege may ask for, and not only in an emergency. "" when there is none.
func replacement(doc *policy.Document, host statement.HostName, labels map[string]string, p privilege) string {
	people := holders(doc, p)
	var fitting []string
	for name, role := range doc.Roles {
		if role.Emergency || !role.Hosts.Selects(host, labels) || !replaces(role, p) {
			continue
		}
		eligible := doc.Members(role.Eligible)
		if len(people) == 0 && len(eligible) > 0 || slices.ContainsFunc(people, func(who statement.Person) bool {
			return slices.Contains(eligible, who)
		}) {
			fitting = append(fitting, "pim-ssh request "+string(name)+"@"+string(host))
		}
	}
	if len(fitting) == 0 {
		return ""
	}
	return slices.Min(fitting)
}

// holders returns the people whose account or key the privilege names.
func holders(doc *policy.Document, p privilege) []statement.Person {
	var people []statement.Person
	for name, person := range doc.People {
		has := string(person.Account) == p.Subject
		for _, key := range person.Keys {
			has = has || p.Kind == "key" && strings.Contains(p.Detail, " "+key.Fingerprint()+" ")
		}
		if has {
			people = append(people, name)
		}
	}
	return people
}

// replaces reports whether a role gives what the privilege gives.
func replaces(role policy.Role, p privilege) bool {
	all := slices.ContainsFunc(role.Sudo, func(r policy.SudoRule) bool {
		return r.As == "root" && slices.Contains(r.Commands, policy.All)
	})
	switch p.Kind {
	case "group":
		group, _, _ := strings.Cut(p.Detail, ",")
		return all || slices.Contains(role.Groups, policy.UnixGroup(group))
	case "sudo rule", "exempt":
		as, _, _ := strings.Cut(strings.TrimPrefix(p.Detail, "("), ")")
		return all || slices.ContainsFunc(role.Sudo, func(r policy.SudoRule) bool { return string(r.As) == as })
	case "key", "password":
		return slices.Contains(role.Accounts, statement.Account(p.Subject)) || all
	case "uid 0":
		return all
	}
	return false
}
