package hostview

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// privilege is a standing privilege that a host reported, as `standing -o json` prints it.
type privilege struct {
	Host    statement.HostName  `json:"host"`
	Kind    hostprivileges.Kind `json:"kind"`
	Subject string              `json:"subject"`
	Detail  string              `json:"detail"`
	// Since is the date when the privilege began. If the Seen field is true, the real date is unknown, and Since is
	// when the host first noticed the privilege.
	Since      string         `json:"since,omitzero"`
	Seen       bool           `json:"seen,omitzero"`
	Used       string         `json:"used,omitzero"` // date of last use
	Void       bool           `json:"void"`          // has no effect while the host enforces
	BreakGlass bool           `json:"break_glass"`
	Instead    string         `json:"instead,omitzero"` // a request command that could replace the privilege
	ReportedAt statement.Time `json:"said"`             // when the host reported the privilege

	read hostprivileges.Privilege
}

// maxReportAge returns the age at which a host's report of its privileges becomes stale. It uses the host_silent
// alert's threshold, but at least 25 and at most 48 hours, because hosts send this report once a day.
func maxReportAge(doc *policy.Document) statement.Seconds {
	silence := statement.Seconds(doc.Alert(policy.HostSilent).Threshold)
	return min(max(silence, statement.Day+3600), 2*statement.Day)
}

// parsePrivilege parses one privilege from a host's report.
//
// The host marks a privilege as "void" if it has no effect in enforce mode. The mark is ignored unless the host really
// is in that mode. It is also ignored for a sudo rule in /run/pim-ssh, because that directory holds the rules of active
// grants, which do have an effect.
func parsePrivilege(item string, mode statement.Mode) privilege {
	read := hostprivileges.ParseItem(item)
	if read.Void && read.Kind == hostprivileges.KindPassword {
		read.Used = time.Time{} // older hosts report the account's last login, which a grant may have allowed
	}
	return privilege{Kind: read.Kind, Subject: read.Subject, Detail: read.MarkedDetail(), Since: dayOf(read.Since),
		Seen: read.Seen, Used: dayOf(read.Used), BreakGlass: read.BreakGlass, read: read,
		Void: read.Void && mode == statement.Enforcing && (read.Kind != hostprivileges.KindSudoRule || !read.MayBeIn("/run/pim-ssh"))}
}

func dayOf(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Format(time.DateOnly)
}

// reported collects the standing privileges that a set of hosts reported.
type reported struct {
	privileges []privilege
	gaps       []string // a message for each report that is missing, stale or cannot be verified
}

// readPrivileges reads what one host reported, or all of them when name is empty. Each report is signed by its host: a
// broker can only withhold it, or show an older one.
func readPrivileges(ctx context.Context, c *cli.Connection, name statement.HostName) (reported, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return reported{}, err
	}

	var filter api.HostFilter
	if name != "" {
		filter = api.HostsNamed(name)
	}
	enrolled, err := c.FindHosts(ctx, filter)
	if err != nil {
		return reported{}, err
	}
	hosts := enrolled.Hosts

	var found reported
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
	for _, left := range lists.SortedKeys(hosts) {
		found.gaps = append(found.gaps, fmt.Sprintf("the broker sent no report from %s", left))
	}
	return found, err
}

func (s *reported) add(c *cli.Connection, shown api.HostReport, host client.Host) {
	now := c.Clock()
	readiness, err := host.Report(shown.Readiness, statement.HostReady)
	report, standingErr := host.Report(shown.StandingPrivilege, statement.HostPrivileges)
	switch err := errors.Join(err, standingErr); {
	case err != nil:
		s.gaps = append(s.gaps, fmt.Sprintf("cannot verify the report from %s that a broker sent: %v", shown.Host,
			err))
		return
	case shown.StandingPrivilege == nil:
		s.gaps = append(s.gaps, fmt.Sprintf("%s has never reported its standing privileges", shown.Host))
		return
	case now > report.At.Add(maxReportAge(c.Policy())):
		gap := fmt.Sprintf("%s last reported its standing privileges %s", shown.Host, c.Time(report.At))
		if readiness.Mode != "" {
			gap += fmt.Sprintf("; it is %s as last reported at %s", readiness.Mode, c.Instant(readiness.At))
		}
		s.gaps = append(s.gaps, gap)
	}

	for _, item := range report.Items {
		p := parsePrivilege(item, readiness.Mode)
		p.Host = shown.Host
		p.ReportedAt = report.At
		if !p.BreakGlass {
			p.Instead = replacement(c.Policy(), shown.Host, host.Token.Labels, p)
		}
		s.privileges = append(s.privileges, p)
	}
}

// counts reports whether the privilege is currently usable and is not break-glass access.
func (p privilege) counts() bool { return !p.Void && !p.BreakGlass }

// print prints three tables: usable privileges, those that pim-ssh has disabled, and break-glass access.
func (s reported) print(c *cli.Connection) {
	disabled := "DISABLED"
	if c.Term.Columns() == 0 {
		disabled = "VOID" // scripts match this header
	}
	for _, part := range []struct {
		title   string
		tone    term.Tone
		include func(privilege) bool
	}{
		{"WITHOUT A GRANT", term.Danger, privilege.counts},
		{disabled, term.Faint, func(p privilege) bool { return p.Void && !p.BreakGlass }},
		{"BREAK-GLASS", term.Normal, func(p privilege) bool { return p.BreakGlass }},
	} {
		var rows [][]term.Cell
		for _, p := range s.privileges {
			if !part.include(p) {
				continue
			}
			since := p.Since
			if p.Seen {
				since = "≤ " + since
			}
			row := []term.Cell{{Text: string(p.Host)}, {Text: string(p.Kind), Tone: part.tone}}
			rows = append(rows, append(row, term.Cells(p.Subject, hostprivileges.Readable(p.read.Detail), since, p.Used, p.Instead)...))
		}
		if len(rows) > 0 {
			c.Term.PrintTable(term.Table{Header: []string{"HOST", part.title, "WHO", "HOW", "SINCE", "USED", "INSTEAD"},
				Rows: rows, Whole: true, Optional: OptionalColumns(c, "INSTEAD", "SINCE", "USED")})
		}
	}
	if slices.ContainsFunc(s.privileges, func(p privilege) bool { return p.Void }) {
		c.Term.Info("%s: still configured on the host, but without effect while it enforces", disabled)
	}
}

// check returns the error of `standing --check`: nil when every host reported that nobody is privileged there without a
// grant.
func (s reported) check() error {
	n := 0
	for _, p := range s.privileges {
		// Do not count a cloud provider's agent that is in the "accept" list of host.yaml. Such an agent can run
		// commands as root, but the provider's own permissions control who may use it.
		if p.counts() && p.Kind != hostprivileges.KindAcceptedAgent {
			n++
		}
	}
	if n+len(s.gaps) == 0 {
		return nil
	}
	return fmt.Errorf("%s, and %s without a valid, recent report", text.Count(n, "standing privilege"),
		text.Count(len(s.gaps), "host"))
}

// replacement suggests a `pim-ssh request` command that users could run instead of keeping a standing privilege. It
// returns "" if no role fits.
//
// A role fits if it covers the host, gives the same access, and is not an emergency role. If it is known which users
// have the privilege, at least one of them must also be eligible for the role.
func replacement(doc *policy.Document, host statement.HostName, labels map[string]string, p privilege) string {
	people := holders(doc, p)
	var fitting []string
	for name, role := range doc.Roles {
		if role.Emergency || role.CommandsOnly || !role.Hosts.Selects(host, labels) || !replaces(role, p) {
			continue
		}
		eligible := doc.Members(role.Eligible)
		if (len(people) == 0 && len(eligible) > 0) || slices.ContainsFunc(people, func(who statement.Person) bool {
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

// holders returns the users who have the privilege p, through either their personal account or one of their SSH keys.
func holders(doc *policy.Document, p privilege) []statement.Person {
	var people []statement.Person
	for name, person := range doc.People {
		has := person.Account != "" && string(person.Account) == p.Subject
		for _, key := range person.Keys {
			has = has || p.read.IsKey(key.Fingerprint())
		}
		if has {
			people = append(people, name)
		}
	}
	return people
}

// replaces reports whether a role gives the same access as the standing privilege p, so that users could request the
// role instead.
func replaces(role policy.Role, p privilege) bool {
	all := slices.ContainsFunc(role.Sudo, policy.IsFullRoot)
	switch p.Kind {
	case hostprivileges.KindGroup:
		return all || slices.Contains(role.Groups, policy.UnixGroup(p.read.Group()))
	case hostprivileges.KindSudoRule, hostprivileges.KindExempt:
		return all || slices.ContainsFunc(role.Sudo, func(r policy.SudoRule) bool {
			isNamed := func(command policy.Command) bool {
				return command == policy.All || strings.Contains(p.Detail, string(command))
			}
			return string(r.As) == p.read.RunAs() && slices.ContainsFunc(r.Commands, isNamed)
		})
	case hostprivileges.KindKey, hostprivileges.KindPassword, hostprivileges.KindCA, hostprivileges.KindLogin:
		return slices.Contains(role.Accounts, statement.Account(p.Subject)) || all
	case hostprivileges.KindUID0:
		return all
	}
	return false
}

// PrintPrivileges prints the standing privileges that hosts report, on all hosts or on the named one. If check is set,
// it returns an error if there are any, or if a host has no valid, recent report.
func PrintPrivileges(ctx context.Context, c *cli.Connection, name statement.HostName, check bool) error {
	found, err := readPrivileges(ctx, c, name)
	if err != nil {
		return err
	}

	if c.JSON() {
		if err := c.Term.JSONLines(found.privileges); err != nil {
			return err
		}
	} else {
		found.print(c)
	}
	c.Term.WarnEach(found.gaps)
	if check {
		return found.check()
	}
	return nil
}

// OptionalColumns returns the columns that a narrow terminal leaves out, unless --verbose is given.
func OptionalColumns(c *cli.Connection, headers ...string) []string {
	if c.Verbose {
		return nil
	}
	return headers
}
