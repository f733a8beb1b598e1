package hosts

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/cmd/pim-ssh/cli"
)

// PrintUnready names the hosts of a request on which its grant may not work.
func PrintUnready(ctx context.Context, c *cli.Connection, id broker.RequestID) {
	brokers, err := c.API(ctx)
	if err != nil || c.Quiet {
		return
	}
	unready, _ := brokers.Unready(ctx, id) // brokers of 0.1.0 have no such route
	if len(unready.Observing) > 0 {
		c.Term.Info("a grant opens nothing yet on %s: until pim-hostd enforce, log in there as before",
			cli.List(unready.Observing))
	}
	for i, r := range unready.Refusing {
		if i == maxRefusals {
			c.Term.Warn("and %d more hosts are not ready for it; ask an operator for: pim-ssh host list",
				len(unready.Refusing)-i)
			break
		}
		c.Term.Warn("%s is not ready for this grant: %s; an operator can try there: %s", r.Host, r.What, r.Next)
	}
	if len(unready.Findings) > 0 {
		c.Term.Info("not ready, because of findings: %s; if you are refused there, ask an operator for: pim-ssh host show %s",
			cli.List(unready.Findings), unready.Findings[0])
	}
}
