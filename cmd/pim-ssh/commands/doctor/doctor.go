package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/event"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/readiness"
)

// oldestSupportedRules is the rules version of the previous release, on which a cluster stays while it may be rolled back.
const oldestSupportedRules = 10

// Command is pim-ssh doctor.
func Command(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "doctor",
		Short: "say whether all is well, and what the deployment lacks",
		Long: "Says what needs attention now. Then it lists what the setup lacks, most important first, with the\n" +
			"commands that add it. Replace the words in capitals. It changes nothing, and exits with 0 even if\n" +
			"something is missing. It fails if the brokers are unavailable, a clock is wrong, the policy has\n" +
			"expired or forked, or the cluster's rules version is below 10.\n\n" +
			"To check a host, run `pim-hostd doctor` there.",
		Example: "  pim-ssh doctor",
		Args:    cli.NoArgs("pim-ssh doctor"),
		RunE: env.Connected(func(ctx context.Context, c *cli.Connection, _ []string) error {
			cluster, err := c.Read(ctx, (*api.Client).Cluster)
			broken := checkWorking(c, cluster, err)
			results := slices.Concat(readiness.FindForks(ctx, c, cluster), readiness.RunChecks(ctx, c), readiness.CheckStatus(ctx, c, cluster, err))
			if env.JSON() {
				return cmp.Or(env.Term.JSONLines(results), broken)
			}
			readiness.PrintResults(c, results, broken == nil)
			return broken
		}),
	}
}

// checkWorking returns an error if the deployment cannot grant access, lacks security fixes, or has a wrong clock. err
// is from reading the cluster, which most users may not see.
func checkWorking(c *cli.Connection, shown api.Cluster, err error) error {
	switch {
	case err != nil && (broker.KindOf(err) != broker.Denied || api.IsClockError(err)):
		return err
	case c.Policy().Expires <= c.Clock():
		return broker.Refusef(broker.Expired, "as a steward: pim-ssh policy renew", "the policy has expired")
	case shown.Forked != 0:
		return broker.Refusef(broker.Conflict, "as a steward: pim-ssh policy renew", "the policy has forked")
	case err == nil && shown.Rules < oldestSupportedRules:
		return cli.Invalid(fmt.Sprint("as an operator: pim-ssh cluster rules ", event.Rules),
			"the brokers use rules version %d, which lacks security fixes", shown.Rules)
	}
	return shown.CheckClocks()
}
