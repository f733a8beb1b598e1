package policyedit

import (
	"cmp"
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/cmd/pim-ssh/cli"
)

// ProposeFile implements pim-ssh policy propose. It signs exactly what a policy.yaml says, or publishes a signed policy
// file.
func ProposeFile(ctx context.Context, env *cli.Env, path string, flags RevisionFlags) error {
	// Take the lock before reading the file, and hold it until the current policy has been fetched. Otherwise another
	// command could publish an edit between those two steps, and the text that we read would lack that edit.
	lock, err := env.LockFile(ctx, path)
	if err != nil {
		return err
	}
	defer lock.Close()

	data, err := bounded.ReadSigned(path)
	if err != nil {
		return cli.Invalid(exportHint(path), "%v", err)
	}
	if isChainFile(data) {
		if flags.ifRevision != nil {
			return alreadySigned(path)
		}
		return PublishFile(ctx, env, path, data)
	}
	s, err := parseSource(path, data)
	if err != nil {
		return err
	}
	PrintNotes(env, s.Notes)

	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	_ = lock.Close() // do not block other commands during the confirmation prompt

	chain := c.Chain()
	if err := cmp.Or(flags.checkRevision(chain), CheckSteward(c)); err != nil {
		return err
	}
	r := currentRevision(chain)
	if flags.ifRevision != nil && !flags.pinHosts && !flags.upgrade && s.needsNoRevision(ctx, c) {
		c.Term.Info("the policy is unchanged, so nothing was signed")
	} else if r, err = Submit(ctx, c, chain, s.File, flags); err != nil {
		return err
	}
	s.saveOrigin(env, c.Chain(), r)
	return PrintProposed(c, r)
}

// needsNoRevision reports whether the file is the policy in force, with the same term, of which at least half is left.
func (s Source) needsNoRevision(ctx context.Context, c *cli.Connection) bool {
	term, differs := otherTerm(ctx, c, s.Lifetime)
	// Do not renew while a signed revision waits for its delay, because that would discard it.
	isDue := c.Policy().Expires.Sub(c.Clock()) < cmp.Or(term, s.Lifetime)/2 && c.WaitingRevision() == nil
	return !isDue && !(differs && s.HasLifetime) && s.IsInForce(c.Chain())
}

// AddIfRevision adds --if-revision to a command that signs a whole policy.yaml.
func (f *RevisionFlags) AddIfRevision(cmd *cobra.Command) {
	cmd.Flags().Func("if-revision", "exit with 7 unless revision `N` is the newest; the file may then undo earlier changes",
		func(value string) error {
			number, err := strconv.ParseUint(value, 10, 64)
			f.ifRevision = &number
			return err
		})
}

func (f *RevisionFlags) checkRevision(chain policy.Chain) error {
	if now := chain.Ref().Revision; f.ifRevision != nil && now != *f.ifRevision {
		return broker.Refusef(broker.Conflict, "start again from: pim-ssh policy show",
			"the policy in force is revision %d, not %d, so nothing was signed", now, *f.ifRevision)
	}
	return nil
}

func alreadySigned(path string) error {
	return cli.Usage("leave out --if-revision", "%s is signed, so it already names the revision that it follows", path)
}

func currentRevision(chain policy.Chain) Revision {
	number := chain.Ref().Revision
	return Revision{before: chain.Until(number - 1), doc: chain.Current(), proof: chain.Proof(number)}
}

// AddProposeFlags adds the flags for signing, --pin-hosts and --upgrade to a command.
func (f *RevisionFlags) AddProposeFlags(cmd *cobra.Command) {
	set := cmd.Flags()
	f.Add(cmd)
	set.BoolVar(&f.pinHosts, "pin-hosts", false, pinHostsUsage)
	set.BoolVar(&f.upgrade, "upgrade", false, upgradeUsage)
}

// Propose signs the contents of a policy.yaml as the next revision, sends that to the brokers, and prints the result.
func Propose(ctx context.Context, c *cli.Connection, base policy.Chain, file policyfile.File, flags RevisionFlags) error {
	r, err := Submit(ctx, c, base, file, flags)
	if err != nil {
		return err
	}
	return PrintProposed(c, r)
}

// Submit signs the contents of a policy.yaml as the revision that follows base, and sends it to the brokers. Before
// signing, it checks that the brokers would accept the revision.
//
// base must be the policy that the file was derived from, even if c has fetched a newer revision since. Building on
// that newer revision would silently undo its changes, because the file does not contain them.
func Submit(ctx context.Context, c *cli.Connection, base policy.Chain, file policyfile.File, flags RevisionFlags) (Revision, error) {
	if err := CheckSteward(c); err != nil {
		return Revision{}, err
	}

	j := joined{c, true}
	r, err := j.draft(ctx, c.Env, base, file, flags)
	if err != nil {
		return Revision{}, err
	}
	need, err := r.signatures()
	if err != nil {
		return Revision{}, err
	}

	switch waiting, err := c.Proposal(ctx); {
	case err != nil:
		return Revision{}, err
	case waiting != nil:
		return Revision{}, anotherIsWaiting(c, waiting)
	}
	// Refuse before signing, because a steward who has signed a revision must not sign another with its number.
	if need.Threshold > 1 || need.Needed > 0 {
		if shown, err := c.Read(ctx, (*api.Client).Proposals); err == nil && shown.Rules < feature.Proposals {
			return Revision{}, broker.Refuse(broker.Invalid, "rules-too-old", feature.Proposals)
		}
	}

	err = signAndSend(ctx, c, &r, flags)
	return r, err
}

func anotherIsWaiting(c *cli.Connection, waiting *client.Proposal) error {
	if waiting.By == c.Person() {
		return broker.Refusef(broker.Conflict, "ask another steward to run: pim-ssh policy approve; then run this command "+
			"again. To give that revision up instead: "+DeclineHint,
			"your earlier revision %d is still waiting for signatures", waiting.Next.Revision)
	}
	return broker.Refusef(broker.Conflict, "pim-ssh policy approve, or pim-ssh policy decline --why \"…\"; then "+
		"run this command again",
		"%s has proposed another revision %d, which is waiting for signatures", waiting.By, waiting.Next.Revision)
}

// CheckSteward returns an error that names the stewards, unless the user is one of them.
func CheckSteward(c *cli.Connection) error {
	if doc := c.Policy(); !doc.Steward(c.Person()) {
		return cli.Denied("ask one of: "+cli.List(doc.Stewards.People), "%s is not a steward", c.Person())
	}
	return nil
}

// signAndSend shows a revision and asks for confirmation, then signs it and sends it to the brokers.
func signAndSend(ctx context.Context, c *cli.Connection, r *Revision, flags RevisionFlags) error {
	j := joined{c, true}
	if err := r.checkBrokers(); err != nil {
		return err
	}
	if err := r.checkABrokerAnswers(ctx, c.Env); err != nil {
		return err
	}
	// Only one revision at a time can wait for the policy's delay to pass. That limit does not matter if a custodian is
	// signing, because custodians' signatures make the revision take effect without the delay.
	if err := checkNoOtherWaits(c, *r); err != nil && flags.Custodian == "" {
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
	if err := r.confirm(ctx, c.Env, flags.Custodian != "", flags.Yes, "sign this revision?"); err != nil {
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
	return send(ctx, c, *r, flags.SignFlags)
}

// send publishes a revision that has all its signatures, and otherwise proposes it to the other stewards.
func send(ctx context.Context, c *cli.Connection, r Revision, flags cli.SignFlags) error {
	_, complete, err := r.complete()
	if err != nil {
		return err
	}

	reportGrants := watchGrants(ctx, c)
	if complete {
		if err = checkPinsAreComplete(ctx, c, r.proofs()); err == nil {
			_, _, err = publishAndBlock(ctx, c, r.proofs(), flags)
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
