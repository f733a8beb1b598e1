package policy

import (
	"context"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
	"pim-ssh/cmd/pim-ssh/policyedit"
	"pim-ssh/cmd/pim-ssh/readiness"
)

func requireMFACommand(env *cli.Env) *cobra.Command {
	var flags cli.EditFlags
	var key string
	var noPIN bool
	cmd := &cobra.Command{
		Use:   "require-mfa",
		Short: "require security keys of stewards and operators",
		Long: "Plug in a FIDO2 security key first. If the policy lists none for you, the command creates an SSH key\n" +
			"on it, and proposes a revision that adds that key. A second revision then turns MFA on. You sign\n" +
			"that one with the security key, which proves that it works.\n\n" +
			"The other stewards and operators must already have security keys. If the first revision has to\n" +
			"wait, run the command again once it is in effect.",
		Example: "  pim-ssh policy require-mfa",
		Args:    cli.NoArgs("pim-ssh policy require-mfa"),
		RunE: env.Connected(func(ctx context.Context, c *cli.Connection, _ []string) error {
			factor := policy.SecurityKey
			touch := client.Verified
			if noPIN {
				factor = policy.SecurityKeyTouch
				touch = client.Touched
			}
			outcome, err := requireMFA(ctx, c, flags, factor, keys.Wanted{Name: key, Touch: touch, Policy: c.Policy()})
			if err != nil {
				return err
			}
			return outcome.Print(env)
		}),
	}

	cmd.Flags().StringVar(&key, "key", "", "add and sign with the security key in `FILE`, instead of creating one")
	cmd.Flags().BoolVar(&noPIN, "no-pin", false, "require only a touch of the security key, not its PIN")
	flags.Add(cmd)
	return cmd
}

func requireMFA(ctx context.Context, c *cli.Connection, flags cli.EditFlags, factor policy.FactorKind, wanted keys.Wanted) (policyedit.Outcome, error) {
	if err := policyedit.CheckSteward(c); err != nil {
		return policyedit.Outcome{}, err
	}
	if others := lists.Without(readiness.AdminsWithoutSecurityKey(c.Policy()), c.Person()); len(others) > 0 {
		return policyedit.Outcome{}, cli.Invalid("pim-ssh user add "+string(others[0])+" --security-key", "MFA would lock out the "+
			"stewards and operators who have no security key in the policy: %s", cli.List(others))
	}

	file, err := policyedit.SourceToEdit(c, flags)
	if err != nil {
		return policyedit.Outcome{}, err
	}
	own := lists.Keep(c.Policy().People[c.Person()].Keys, statement.Key.SecurityKey)
	if len(own) == 0 || wanted.Name != "" {
		created, err := c.Keys("").Own(ctx, wanted)
		if err != nil {
			return policyedit.Outcome{}, err
		}
		own = []statement.Key{created.Key}
	}

	isListed := func(doc *policy.Document) bool { return len(lists.Without(own, doc.People[c.Person()].Keys...)) == 0 }
	if !isListed(c.Policy()) || !isListed(&file.Document) {
		outcome, err := policyedit.Edit(ctx, c, flags, func(e *policyfile.Editor, doc *policy.Document) error {
			for _, key := range lists.Without(own, doc.People[c.Person()].Keys...) {
				e.Append(policyfile.Word(key), "people", string(c.Person()), "keys")
			}
			return nil
		})
		if err == nil && !outcome.InForce() {
			c.Term.Warn("MFA is not required yet; once revision %d is in effect, run this command again", outcome.Revision)
		}
		if err != nil || !outcome.InForce() {
			return outcome, err
		}
	}

	c.SigningKey = wanted.Name
	return policyedit.Edit(ctx, c, flags, func(e *policyfile.Editor, doc *policy.Document) error {
		if factor.StrongerThan(doc.Stewards.SecondFactor) {
			e.Set(string(factor), "stewards", "second_factor")
		}
		if factor.StrongerThan(doc.OperatorSecondFactor) {
			e.Set(string(factor), "operator_second_factor")
		}
		return nil
	})
}
