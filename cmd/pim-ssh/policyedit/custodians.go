package policyedit

import (
	"context"
	"slices"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// custodianSigner signs with the offline break-glass key of a custodian whom the current policy lists.
type custodianSigner struct {
	name policy.CustodianName
	ssh.Signer
}

// findCustodians opens the given files, which hold custodians' break-glass keys. It returns nil if the next revision
// needs no custodian's signature.
//
// Call it before the steward signs. If a wrong file were noticed only afterwards, a partly signed revision would be
// left waiting at the brokers.
func findCustodians(ctx context.Context, c *cli.Connection, files []string, next *policy.Document) ([]custodianSigner, error) {
	if need, err := c.Policy().Signatures(next, nil); err != nil || need.Needed == 0 {
		return nil, err
	}
	return openCustodians(ctx, c, files)
}

func openCustodians(ctx context.Context, c *cli.Connection, files []string) ([]custodianSigner, error) {
	var found []custodianSigner
	for _, path := range files {
		file, err := keys.OpenFile(ctx, c.Term, path)
		if err != nil {
			return nil, err
		}
		name, isCustodian := c.Policy().Breakglass.Custodian(file.Key)
		if !isCustodian {
			return nil, cli.Denied("give the keys of the custodians whom pim-ssh policy show lists", "%s is not the key of a current custodian", path)
		}

		signer, err := c.Keys("").Find(ctx, path, []statement.Key{file.Key})
		if err != nil {
			return nil, err
		}
		found = append(found, custodianSigner{name, signer})
	}
	return found, nil
}

// addCustodians adds custodians' signatures to a proposed revision until it has enough. It prompts for confirmation
// first, unless the user has already agreed to this revision.
func addCustodians(ctx context.Context, c *cli.Connection, r *Revision, custodians []custodianSigner, agreed bool) error {
	for _, custodian := range custodians {
		have, err := r.signatures()
		if err != nil || len(have.Custodians) >= have.Needed {
			return err
		}
		if slices.Contains(have.Custodians, custodian.name) {
			continue
		}
		if !agreed {
			if err := r.confirm(ctx, c.Env, true, false, "add the custodians' signatures to this revision?"); err != nil {
				return err
			}
			agreed = true
		}

		if err := checkStillWaits(ctx, c, *r); err != nil {
			return err
		}
		c.Term.Info("signing as custodian %s", custodian.name)
		if err := (joined{c, true}).addSignature(ctx, r, custodian.Signer); err != nil {
			return err
		}
		if err := send(ctx, c, *r, cli.SignFlags{}); err != nil {
			return err
		}
	}
	return nil
}

// EditAsCustodians publishes a policy change that is signed with the custodians' offline break-glass keys instead of
// the stewards' keys. The change takes effect after the policy's breakglass.delay.
//
// The user may have no key that the brokers accept, so this function reads only the policy, which needs no
// authentication.
func EditAsCustodians(ctx context.Context, c *cli.Connection, flags cli.EditFlags, change Change) error {
	// Refuse if another revision is already published and will take effect after a delay. We do not replace that
	// revision, because hosts are already counting down to it.
	if a := c.Announced(); a != nil {
		return broker.Refusef(broker.Conflict, "run this command again after that", "another revision %d takes effect at %s",
			a.Revision, c.Time(a.From))
	}

	custodians, err := openCustodians(ctx, c, flags.CustodianKeys)
	if err != nil {
		return err
	}
	if needed := c.Policy().Breakglass.Needed; len(custodians) < needed {
		return cli.Usage("repeat --recovery-key for each", "this needs the keys of %d custodians", needed)
	}

	s, err := exported(c.Chain())
	if err == nil {
		s, err = s.With(change)
	}
	if err != nil {
		return err
	}
	r, err := newRevision(c.Chain(), s.Next(c.Chain(), max(c.Policy().Expires, c.Clock().Add(s.Lifetime))))
	if err != nil {
		return err
	}

	if err := r.confirm(ctx, c.Env, true, flags.Yes, "sign this revision?"); err != nil {
		return err
	}
	for _, custodian := range custodians {
		if err := (joined{c, true}).addSignature(ctx, &r, custodian.Signer); err != nil {
			return err
		}
	}
	_, _, err = c.PublishPolicy(ctx, r.proofs())
	return err
}
