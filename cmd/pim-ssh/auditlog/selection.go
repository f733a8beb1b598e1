package auditlog

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker/audit/reader"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/broker/text"
	"pim-ssh/cmd/pim-ssh/cli"
)

// SelectionFlags are the flags that select events or grants.
type SelectionFlags struct {
	Since, Until, Person, Role string
	hosts                      []string // only the last one counts
	noIndex                    bool
}

// NewSelectionFlags returns SelectionFlags with the given values, as if they had been set on the command line.
func NewSelectionFlags(since, until, person, host, role string) SelectionFlags {
	return SelectionFlags{Since: since, Until: until, Person: person, hosts: []string{host}, Role: role}
}

// Add adds the flags to a command.
func (f *SelectionFlags) Add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.Since, "since", "", "only from this `TIME` onwards: 2026-12-01, today, monday (all UTC) or 7d")
	cmd.Flags().StringVar(&f.Until, "until", "", "only before this `TIME`")
	cmd.Flags().StringVar(&f.Person, "user", "", "only activity by or about this `USER`")
	cmd.Flags().StringArrayVar(&f.hosts, "host", nil, "only activity on this `HOST`")
	cmd.Flags().StringVar(&f.Role, "role", "", "only activity involving this `ROLE`")
	cmd.Flags().BoolVar(&f.noIndex, "no-index", false, "scan the audit log itself instead of trusting the brokers' "+
		"indexes, which could omit events")
}

// Host returns the value of the last --host flag, or "" if there is none.
func (f SelectionFlags) Host() string {
	if len(f.hosts) == 0 {
		return ""
	}
	return f.hosts[len(f.hosts)-1]
}

// Selection validates the flags and converts them to a reader.Selection, which the caller must open.
func (f SelectionFlags) Selection(env *cli.Env) (*reader.Selection, error) {
	since, errSince := ParsePastTime(f.Since, env.Clock())
	until, err := ParsePastTime(f.Until, env.Clock())
	if err = cmp.Or(errSince, err); err != nil {
		return nil, err
	}

	if until != 0 && until <= since {
		return nil, cli.Usage("use a later --until; events at exactly that time are excluded", "--until must be later "+
			"than --since")
	}
	host := f.Host()
	if len(f.hosts) > 1 {
		env.Term.Warn("warning: only the last --host counts: %s", host)
	}
	if _, err := statement.ParseHostName(host); err != nil && host != "" {
		return nil, cli.Usage("use one host name, as shown by pim-ssh host list", "--host: %v", err)
	}

	return &reader.Selection{NoIndex: f.noIndex, Since: since, Until: until,
		Person: cli.TypedUser(f.Person), Host: statement.HostName(host), Role: statement.RoleName(f.Role)}, nil
}

// Open returns the selection, opened on the brokers' audit logs or, if dir is set, on the copy in that directory.
func (f SelectionFlags) Open(ctx context.Context, env *cli.Env, dir string) (*reader.Selection, error) {
	s, err := f.Selection(env)
	if err == nil {
		_, err = Open(ctx, env, dir, s)
	}
	return s, err
}

// DescribePeriod formats the time range of q in the given time zone.
func DescribePeriod(q summary.Question, zone *time.Location) string {
	format := func(t statement.Time, unset string) string {
		if t == 0 {
			return unset
		}
		return t.Std().In(zone).Format("2006-01-02 15:04 MST")
	}
	return format(q.Since, "the start of the audit log") + " to " + format(q.Until, "now")
}

// PrintPeriod prints the period, if one was given. Dates in flags are UTC, so it adds local time where that differs.
func PrintPeriod(env *cli.Env, q summary.Question) {
	if q.Since == 0 && q.Until == 0 {
		return
	}
	period := DescribePeriod(q, time.UTC)
	if local := DescribePeriod(q, env.Now().Location()); local != period {
		period += " (" + local + ")"
	}
	env.Term.Info("period: %s", period)
}

// ParsePastTime parses a time such as 2026-12-01, yesterday, monday or 7d (seven days ago). Days begin at midnight UTC. It
// returns zero for an empty string.
func ParsePastTime(typed string, now statement.Time) (statement.Time, error) {
	midnight := now - now%statement.Time(statement.Day)
	switch typed {
	case "":
		return 0, nil
	case "today":
		return midnight, nil
	case "yesterday":
		return midnight.Add(-statement.Day), nil
	}

	for days := range statement.Seconds(7) {
		day := midnight.Add(-days * statement.Day)
		if cli.IsWeekday(typed, day.Std().UTC()) {
			return day, nil
		}
	}
	for _, layout := range []string{time.RFC3339, time.DateOnly, "2006-01"} {
		if t, err := time.Parse(layout, typed); err == nil {
			return max(1, statement.TimeOf(t)), nil
		}
	}
	if ago, ok := text.ParseDuration(typed); ok && ago > 0 {
		return max(1, now.Add(-ago)), nil
	}
	return 0, cli.Usage("use a time such as 2026-12-01, 2026-12-01T08:00:00Z, yesterday, monday or 7d", "%q is not a valid time", typed)
}
