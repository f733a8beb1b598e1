package requestflow

import (
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// RequestFlags is what the user has entered for a request, as flags or in a form.
type RequestFlags struct {
	Duration, Reason, Ticket, At string
	Code                         string // a TOTP code or recovery code
	NoWait                       bool
	Timeout                      string
}

// Register adds the flags to a command.
func (f *RequestFlags) Register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.Duration, "for", "",
		"how long you need access: a `DURATION` such as 1h or 90m (default: set by the role)")
	flags.StringVar(&f.Reason, "why", "", "the reason for the request; approvers see this `TEXT`")
	flags.StringVar(&f.Ticket, "ticket", "", "the `TICKET` that this request is for")
	flags.StringVar(&f.Code, "totp", "",
		"a TOTP `CODE` or recovery code, if the role requires MFA")
	flags.BoolVar(&f.NoWait, "no-wait", false, "do not wait for a decision; get the certificate later with: pim-ssh status")
	flags.StringVar(&f.Timeout, "timeout", "",
		"stop waiting after this `DURATION`; the request stays open (default: when it expires)")
}

// LongestWait returns how long to wait for a decision: the value of --timeout, but no longer than most.
func (f RequestFlags) LongestWait(most statement.Seconds) (time.Duration, error) {
	if f.Timeout == "" {
		return most.Std(), nil
	}
	d, err := cli.ParseDuration(f.Timeout)
	return min(d, most).Std(), err
}

// remainingWait is LongestWait for a request that was made earlier. No timeout may hide a decision that is already there.
func (f RequestFlags) remainingWait(c *cli.Connection, r client.Request) (time.Duration, error) {
	if r.State(c.Clock()) != api.Pending {
		return time.Minute, nil
	}
	return f.LongestWait(r.Expires.Sub(c.Clock()))
}
