package policyedit

import (
	"context"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/poolenrol"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// checkPoolNamesAreFree checks a new revision's host pools, which are groups of hosts that enrol by themselves. Each
// pool reserves a pattern of host names, such as web-*. The check fails if an ordinary host, enrolled by an operator,
// already has such a name.
func checkPoolNamesAreFree(ctx context.Context, c *cli.Connection, proofs []statement.Proof) error {
	if uint64(len(proofs)) <= c.Chain().Ref().Revision {
		return nil
	}
	next, err := policy.Parse(proofs[len(proofs)-1].Payload)
	if err != nil || len(next.Pools) == 0 {
		return nil // publishing will report a parse error
	}

	hosts, err := c.Hosts(ctx)
	if err != nil {
		c.Term.Warn("cannot check whether the pool host names in revision %d are unused: %v", next.Revision, err)
	}
	for name, host := range hosts {
		if host.Token.Pool != "" || poolenrol.CheckOutside(c.Policy(), host.Token) != nil {
			// Only new clashes with ordinary hosts matter. Skip hosts that belong to a pool, and hosts whose name
			// already clashes with a pool under the current policy.
			continue
		}
		if err := poolenrol.CheckOutside(next, host.Token); err != nil {
			return cli.Denied("choose another pattern; or, if that machine no longer exists: pim-ssh host remove "+string(name),
				"host %s is already enrolled, and under revision %d %v", name, next.Revision, err)
		}
	}
	return nil
}

// warnOfPoolImages tells the steward if the machine images for host pools need rebuilding. Each image contains a copy
// of the policy. A machine that boots from the image trusts the stewards in that copy, and cannot enrol once the copy
// has expired.
func warnOfPoolImages(env *cli.Env, before, after *policy.Document) {
	if len(before.Pools) == 0 || len(after.Pools) == 0 {
		return
	}
	const rebuild = "rebuild the pools' images with: pim-ssh policy chain --out chain"
	if restrictsSigners(before, after) {
		env.Term.Warn("machines that boot from older images still trust the previous stewards and custodians; once this "+
			"revision is in effect, %s", rebuild)
	} else if after.Expires > before.Expires {
		env.Term.Info("machines cannot enrol from an image of revision %d after %s, and older images expire earlier; "+
			"before then, %s", before.Revision, before.Expires, rebuild)
	}
}

// restrictsSigners reports whether a change removes a steward's or custodian's key, or raises the number of signatures
// required.
func restrictsSigners(before, after *policy.Document) bool {
	for _, steward := range before.Stewards.People {
		for _, key := range before.People[steward].Keys {
			if owner, listed := after.KeyOwner(key); !listed || !after.Steward(owner) {
				return true
			}
		}
	}

	if old := before.Breakglass; old != nil {
		for _, key := range old.Custodians {
			if _, stays := after.Breakglass.Custodian(key); !stays || after.Breakglass.Needed > old.Needed {
				return true
			}
		}
	}
	return after.Stewards.Threshold > before.Stewards.Threshold
}
