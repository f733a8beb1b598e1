package policy

import (
	"context"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/poolenrol"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// checkPoolNamesAreFree refuses a new revision in which a pool's name pattern matches a host that an operator enrolled.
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
			continue // skip pool hosts, and name conflicts that existed before this revision
		}
		if err := poolenrol.CheckOutside(next, host.Token); err != nil {
			return cli.Denied("choose another pattern; or, if that machine no longer exists: pim-ssh host remove "+string(name),
				"host %s is already enrolled, and under revision %d %v", name, next.Revision, err)
		}
	}
	return nil
}

// tellOfPoolImages tells the steward when the pools' machine images must be rebuilt with the new revision. A new
// machine trusts the stewards in its image until that image's revision expires, and cannot enrol afterwards.
func tellOfPoolImages(env *cli.Env, before, after *policy.Document) {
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
