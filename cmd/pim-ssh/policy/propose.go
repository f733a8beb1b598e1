package policy

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/bounded"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
)

// signAFile is the hint to show when the brokers do not support proposed revisions.
const signAFile = "sign a file instead: pim-ssh policy sign policy.yaml, and pass the result to the next steward"

func proposeCommand(env *cli.Env) *cobra.Command {
	var flags signFlags
	var expected uint64
	cmd := &cobra.Command{
		Use:   "propose [FILE]",
		Short: "sign a policy.yaml and publish it, or send it to other stewards",
		Long: "Reads FILE (default: policy.yaml), shows what changes, asks you to confirm, signs it with your\n" +
			"steward key and sends it to the brokers. Stewards are the users who sign the policy.\n\n" +
			"If your signature is enough, the revision takes effect immediately. Otherwise it waits in the other\n" +
			"stewards' inbox for up to 7 days, and they sign it with `pim-ssh policy approve`. If the policy has\n" +
			"stewards.delay, most revisions then wait for that long, and any steward can stop them.\n\n" +
			"FILE can also be a signed policy file from `pim-ssh policy sign`, which is published as it is.",
		Example: "  pim-ssh policy status\n  $EDITOR policy.yaml\n  pim-ssh policy propose",
		Args:    cli.AtMostOneArg("FILE", "pim-ssh policy propose policy.yaml"),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := sourcePath(env, strings.Join(args, ""))
			// Take the lock before reading the file, and hold it until the current policy has been fetched. Otherwise
			// another command could publish an edit between those two steps, and the text that we read would lack that
			// edit.
			lock, err := env.LockFile(cmd.Context(), path)
			if err != nil {
				return err
			}
			defer lock.Close()

			data, err := bounded.ReadSigned(path)
			if err != nil {
				return cli.Invalid(exportHint(path), "%v", err)
			}
			isConditional := cmd.Flags().Changed("if-revision")
			if isChainFile(data) {
				if isConditional {
					return cli.Usage("leave out --if-revision", "%s is signed, so it already names the revision that it follows", path)
				}
				return apply(cmd.Context(), env, path, data)
			}

			file, err := policyfile.Parse(path, data)
			if err != nil {
				return err
			}
			printNotes(env, file.Notes)

			c, err := env.Connect(cmd.Context())
			if err != nil {
				return err
			}
			_ = lock.Close() // do not block other commands during the confirmation prompt

			var r revision
			if isConditional {
				r, err = submitIfAt(cmd.Context(), c, expected, file, flags)
			} else {
				r, err = submit(cmd.Context(), c, c.Chain(), file, flags)
			}
			if err != nil {
				return err
			}
			lastMatch{Policy: r.ref()}.save(env, path)
			return printProposed(c, r)
		},
	}
	cmd.Flags().Uint64Var(&expected, "if-revision", 0, "exit with 7 unless revision `N` is in force, and sign only if needed")
	flags.addProposeFlags(cmd)
	return cmd
}

// submitIfAt is submit for a job that made the file from the expected revision. It keeps that revision's term, unless
// the file sets one. If the file changes nothing, it returns that revision, until half of its term has passed.
func submitIfAt(ctx context.Context, c *cli.Connection, expected uint64, file policyfile.File, flags signFlags) (revision, error) {
	chain := c.Chain()
	if now := chain.Ref().Revision; now != expected {
		return revision{}, broker.Refusef(broker.Conflict, "start again from: pim-ssh policy show",
			"the policy in force is revision %d, not %d, so nothing was signed", now, expected)
	}
	if err := checkSteward(c); err != nil {
		return revision{}, err
	}

	term, differs := otherTerm(ctx, c, file.Lifetime)
	// Do not renew while a signed revision waits for its delay, because that would discard it.
	isDue := chain.Current().Expires.Sub(c.Clock()) < cmp.Or(term, file.Lifetime)/2 && c.WaitingRevision() == nil
	if isDue || (differs && file.HasLifetime) || flags.pinHosts || flags.upgrade || !(source{File: file}).isInForce(chain) {
		if !file.HasLifetime {
			file.Lifetime = keptTerm(ctx, c)
		}
		return submit(ctx, c, chain, file, flags)
	}
	c.Term.Info("the policy is unchanged, so nothing was signed")
	return currentRevision(chain), nil
}

func currentRevision(chain policy.Chain) revision {
	number := chain.Ref().Revision
	return revision{before: chain.Until(number - 1), doc: chain.Current(), proof: chain.Proof(number)}
}

func renewCommand(env *cli.Env) *cobra.Command {
	var flags signFlags
	var expires string
	cmd := &cobra.Command{
		Use:   "renew",
		Short: "propose the current policy again with a new expiry date",
		Long: "Works like `pim-ssh policy propose`, but changes only the expiry date. You can also use it after the\n" +
			"policy has expired. The policy keeps its term: one that was signed for 180 days gets another 180.\n" +
			"A renewal does not wait for stewards.delay.",
		Example: "  pim-ssh policy renew\n" +
			"  pim-ssh policy renew --expires 30d",
		Args: cli.NoArgs("pim-ssh policy renew"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			lifetime, err := cli.ParseDuration(expires)
			isChosen := cmd.Flags().Changed("expires")
			if isChosen && err != nil {
				return err
			}

			c, err := env.Connect(cmd.Context())
			if err != nil {
				return err
			}
			if err := checkSteward(c); err != nil {
				return err
			}

			if !isChosen {
				lifetime = keptTerm(cmd.Context(), c)
			}
			file := policyfile.File{Document: *c.Policy(), Lifetime: lifetime}
			// Do not copy the Pins field, which lists the hosts that former operators enrolled. Once published, that
			// list applies under all later revisions too.
			file.Document.Pins = nil
			flags.isEdit = true
			flags.choseTerm = isChosen
			return propose(cmd.Context(), c, c.Chain(), file, flags)
		},
	}

	cmd.Flags().StringVar(&expires, "expires", "", "how long the policy stays valid, as a `DURATION` from now "+
		"(default: its current term)")
	flags.addProposeFlags(cmd)
	return cmd
}

func (f *signFlags) addProposeFlags(cmd *cobra.Command) {
	set := cmd.Flags()
	f.Add(cmd)
	set.BoolVar(&f.pinHosts, "pin-hosts", false, pinHostsUsage)
	set.BoolVar(&f.upgrade, "upgrade", false, upgradeUsage)
}

// propose signs the contents of a policy.yaml as the next revision, sends that to the brokers, and prints the result.
func propose(ctx context.Context, c *cli.Connection, base policy.Chain, file policyfile.File, flags signFlags) error {
	r, err := submit(ctx, c, base, file, flags)
	if err != nil {
		return err
	}
	return printProposed(c, r)
}

// submit signs the contents of a policy.yaml as the revision that follows base, and sends it to the brokers. Before
// signing, it checks that the brokers would accept the revision.
//
// base must be the policy that the file was derived from, even if c has fetched a newer revision since. Building on
// that newer revision would silently undo its changes, because the file does not contain them.
func submit(ctx context.Context, c *cli.Connection, base policy.Chain, file policyfile.File, flags signFlags) (revision, error) {
	if err := checkSteward(c); err != nil {
		return revision{}, err
	}

	j := joined{c, true}
	r, err := j.draft(ctx, c.Env, base, file, flags)
	if err != nil {
		return revision{}, err
	}
	need, err := r.signatures()
	if err != nil {
		return revision{}, err
	}

	switch waiting, err := c.Proposal(ctx); {
	case errors.Is(err, client.ErrNoProposals):
		if need.Threshold > 1 || need.Needed > 0 {
			return revision{}, cli.Invalid(signAFile, "revision %d requires more signatures than yours, and %v", r.doc.Revision, err)
		}
	case err != nil:
		return revision{}, err
	case waiting != nil:
		return revision{}, anotherIsWaiting(c, waiting)
	}

	err = signAndSend(ctx, c, &r, flags)
	return r, err
}

func anotherIsWaiting(c *cli.Connection, waiting *client.Proposal) error {
	if waiting.By == c.Person() {
		return broker.Refusef(broker.Conflict, "ask another steward to run: pim-ssh policy approve; then run this command "+
			"again. To give that revision up instead: "+declineIt,
			"your earlier revision %d is still waiting for signatures", waiting.Next.Revision)
	}
	return broker.Refusef(broker.Conflict, "pim-ssh policy approve, or pim-ssh policy decline --why \"…\"; then "+
		"run this command again",
		"%s has proposed another revision %d, which is waiting for signatures", waiting.By, waiting.Next.Revision)
}

func checkSteward(c *cli.Connection) error {
	if doc := c.Policy(); !doc.Steward(c.Person()) {
		return cli.Denied("ask one of: "+cli.List(doc.Stewards.People), "%s is not a steward", c.Person())
	}
	return nil
}

// signAndSend shows a revision and asks for confirmation, then signs it and sends it to the brokers.
func signAndSend(ctx context.Context, c *cli.Connection, r *revision, flags signFlags) error {
	j := joined{c, true}
	if err := r.checkBrokers(); err != nil {
		return err
	}
	if err := r.checkABrokerAnswers(ctx, c.Env); err != nil {
		return err
	}
	// Only one revision at a time can wait for the policy's delay to pass. That limit does not matter if a custodian is
	// signing, because custodians' signatures make the revision take effect without the delay.
	if err := checkNoOtherWaits(c, *r); err != nil && flags.custodian == "" {
		return err
	}
	if err := checkPinsAreComplete(ctx, c, r.proofs()); err != nil {
		return err
	}
	if err := checkPoolNamesAreFree(ctx, c, r.proofs()); err != nil {
		return err
	}

	signer, err := findSigner(ctx, c.Env, flags, *r)
	if err != nil {
		return err
	}
	if err := r.confirm(ctx, c.Env, flags.custodian != "", flags.Yes, "sign this revision?"); err != nil {
		return err
	}

	// The user may have spent a long time reading, so check again for a newer revision.
	if err := c.Update(ctx); err != nil {
		return err
	}
	if j.knowsAnother(*r) {
		return lostRace(c, r.before, r.isEdit)
	}
	if len(r.proof.Signatures) > 0 { // another steward proposed this revision
		if err := checkStillWaits(ctx, c, *r); err != nil {
			return err
		}
	}

	if err := j.addSignature(ctx, r, signer); err != nil {
		return err
	}
	return send(ctx, c, *r)
}

// send publishes a revision that has all its signatures, and otherwise proposes it to the other stewards.
func send(ctx context.Context, c *cli.Connection, r revision) error {
	_, complete, err := r.complete()
	if err != nil {
		return err
	}

	reportGrants := watchGrants(ctx, c)
	if complete {
		if err = checkPinsAreComplete(ctx, c, r.proofs()); err == nil {
			_, _, err = c.PublishPolicy(ctx, r.proofs())
		}
	} else {
		err = c.Propose(ctx, r.proof)
	}

	if broker.KindOf(err) != broker.Unavailable && isOvertaken(ctx, c, r) {
		return lostRace(c, r.before, r.isEdit)
	}
	reportGrants()
	return err
}
