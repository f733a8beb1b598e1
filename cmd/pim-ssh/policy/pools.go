package policy

import (
	"context"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/poolenrol"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// checkPoolNamesAreFree refuses a next revision that gives a pool the name of a host that an operator enrolled.
func checkPoolNamesAreFree(ctx context.Context, c *cli.Connection, proofs []statement.Proof) error {
	if uint64(len(proofs)) <= c.Chain().Ref().Revision {
		return nil
	}
	next, err := policy.Parse(proofs[len(proofs)-1].Payload)
	if err != nil || len(next.Pools) == 0 {
		return nil // publishing says what is wrong with it
	}
	hosts, err := c.Hosts(ctx)
	if err != nil {
		c.Term.Warn("cannot check whether the pool host names in revision %d are unused: %v", next.Revision, err)
	}
	for name, host := range hosts {
		if host.Token.Pool != "" || poolenrol.CheckOutside(c.Policy(), host.Token) != nil {
			continue // this revision changes nothing about it
		}
		if err := poolenrol.CheckOutside(next, host.Token); err != nil {
			return cli.Denied("choose another pattern, or: pim-ssh host remove "+string(name),
				"host %s is already enrolled, and under revision %d %v", name, next.Revision, err)
		}
	}
	return nil
}
