package auditlog

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// SelectionFlags are the flags that select events or grants.
type SelectionFlags struct {
	Since, Until, Person, Host, Role string
	noIndex                          bool
}

// Add adds the flags to a command.
func (f *SelectionFlags) Add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.Since, "since", "", "only from this `TIME` onwards: 2026-12-01 (UTC), today, monday or 7d")
	cmd.Flags().StringVar(&f.Until, "until", "", "only before this `TIME`")
	cmd.Flags().StringVar(&f.Person, "user", "", "only activity by or about this `USER`")
	cmd.Flags().StringVar(&f.Host, "host", "", "only activity on this `HOST`")
	cmd.Flags().StringVar(&f.Role, "role", "", "only activity involving this `ROLE`")
	cmd.Flags().BoolVar(&f.noIndex, "no-index", false, "scan the audit log itself instead of trusting the brokers' "+
		"indexes, which could omit events")
}

// Selection validates the flags and converts them to a reader.Selection, which the caller must open.
func (f SelectionFlags) Selection(env *cli.Env) (*reader.Selection, error) {
	since, errSince := env.ParseTime(f.Since, cli.Past)
	until, err := env.ParseTime(f.Until, cli.Past)
	if err = cmp.Or(errSince, err); err != nil {
		return nil, err
	}

	if until != 0 && until <= since {
		return nil, cli.Usage("use a later --until; events at exactly that time are excluded", "--until must be later "+
			"than --since")
	}
	if _, err := statement.ParseHostName(f.Host); err != nil && f.Host != "" {
		return nil, cli.Usage("use one host name, as shown by pim-ssh host list", "--host: %v", err)
	}

	return &reader.Selection{NoIndex: f.noIndex, Since: since, Until: until,
		Person: cli.TypedUser(f.Person), Host: statement.HostName(f.Host), Role: statement.RoleName(f.Role)}, nil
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
