package hostview

import (
	"context"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/cmd/pim-ssh/cli"
)

// PrintUnready warns about the hosts of a request on which the grant may not work. Findings that refuse nothing are
// for operators, who get an alert.
func PrintUnready(ctx context.Context, c *cli.Connection, id broker.RequestID) {
	brokers, err := c.API(ctx)
	if err != nil || c.Quiet {
		return
	}
	unready, _ := brokers.Unready(ctx, id) // a failure only costs these warnings

	if len(unready.Observing) > 0 {
		c.Term.Info("grants have no effect on %s yet; until pim-hostd enforce is run there, log in as you did before",
			cli.List(unready.Observing))
	}
	for i, r := range unready.Refusing {
		if i == maxRefusals {
			c.Term.Warn("and %d more hosts are not ready for this grant; ask an operator to run: pim-ssh host list",
				len(unready.Refusing)-i)
			break
		}
		c.Term.Warn("%s is not ready for this grant: %s; %s", r.Host, r.What, nextStep("an operator can try", r.Next))
	}

	for _, r := range unready.FailingDisks[:min(len(unready.FailingDisks), maxRefusals)] {
		c.Term.Warn("%s has a disk problem: %s; on that host, try: %s", r.Host, r.What, r.Next)
	}
}

// nextStep formats the suggested fix for a problem on a host. It adds where to run the fix: on that host, or on a
// steward's workstation.
func nextStep(verb, next string) string {
	if command, found := strings.CutPrefix(next, "ask a steward: "); found {
		return "on a workstation, a steward can try: " + command
	}
	return "on that host, " + verb + ": " + next
}
