package policyedit

import (
	"context"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
)

// joined is the signer's connection to the deployment. It is the zero value if they have not joined.
type joined struct {
	c      *cli.Connection
	online bool // a broker answered
}

// update fetches newer revisions from the brokers. A failure is only a warning, because the revision being signed may
// be needed to repair the brokers.
func update(ctx context.Context, c *cli.Connection) joined {
	err := c.Update(ctx)
	if err != nil {
		c.Term.Warn("revision %d is the latest one known on this computer, but the brokers did not confirm it: %s",
			c.Chain().Ref().Revision, err)
	}
	return joined{c, broker.KindOf(err) != broker.Unavailable}
}

// knowsAnother reports whether the joined deployment has a different revision with the same number as r.
func (j joined) knowsAnother(r Revision) bool {
	return j.c.Chain().Place(r.Ref()) == policy.Foreign
}

// checkFollows refuses to co-sign a revision unless it is based on the newest revision of the deployment that the user
// joined.
func (j joined) checkFollows(r Revision, file string) error {
	switch {
	case j.c == nil:
		return nil
	case r.before.Deployment() != j.c.Chain().Deployment() || j.c.Chain().Place(r.before.Ref()) == policy.Foreign:
		return cli.Denied("do not sign; show the file to the other stewards",
			"%s is not based on the policy of the deployment that you joined", file)
	case j.knowsAnother(r):
		return client.Overtaken(r.doc.Revision)
	}
	return nil
}

// checkNumberIsFree refuses a revision if the brokers already have a different one with the same number. Two such
// revisions would fork the policy, and a host that sees a fork stops granting access.
//
// If the competing revision was never published, or is not in effect yet, the result is only a warning.
func (j joined) checkNumberIsFree(ctx context.Context, r Revision) error {
	if j.c == nil {
		return nil
	}
	if j.online {
		err := j.c.CheckNotTaken(ctx, r.before, r.proof.Hash())
		if broker.KindOf(err) == broker.Conflict {
			return broker.Refusef(broker.Conflict,
				"pim-ssh policy log; add those changes to policy.yaml, and sign it without --chain",
				"the brokers already have a revision %d: signing a second one could fork the policy", r.doc.Revision)
		}
		if err != nil && broker.KindOf(err) != broker.Unavailable {
			return err
		}
	}

	switch a := j.c.Announced(); {
	case j.knowsAnother(r):
		j.c.Term.Warn("you joined with a different revision %d; if any broker or host ever received that one, "+
			"signing this one forks the policy", r.doc.Revision)
	case a != nil && len(a.Stewards) == 0 && !r.waits() && a.Revision == r.doc.Revision && a.Proof.Hash() != r.proof.Hash():
		j.c.Term.Info("if stewards sign and apply this before the custodians' revision %d takes effect, that "+
			"revision is discarded; to accept it instead, sign the custodians' file", a.Revision)
	}
	return checkTiming(j.c, r)
}

// warnOfUnseenRevision names those who may already have a revision with this number, if the brokers cannot rule that
// out: either none answers, or a restore may have lost the revision.
func (j joined) warnOfUnseenRevision(ctx context.Context, r Revision) {
	if j.c == nil {
		return
	}
	var silent []statement.HostName
	which := "hosts that have been silent since the restore"
	if !j.online {
		known, _ := j.c.KnownHosts("") // the warning is useful without them
		silent = lists.SortedKeys(known)
		which = "hosts that this computer knows"
	} else if j.c.Oversees() {
		cluster, _ := j.c.Read(ctx, (*api.Client).Cluster) // checkReadable reports a failure
		silent = hostview.SilentSinceRestore(ctx, j.c, cluster)
	}
	if j.online && len(silent) == 0 {
		return
	}

	j.c.Term.Warn("warning: if anybody already has a revision %d, signing another one forks the policy", r.doc.Revision)
	if len(silent) > 0 {
		j.c.Term.Warn("  %s may have one, and would then refuse all grants: %s", which, summary.Some(silent, ", "))
	}
	others := lists.Without(r.signedBy().Stewards.People, j.c.Person())
	if len(others) > 0 {
		j.c.Term.Warn("  first ask %s for the newest revision in: pim-ssh policy log", cli.List(others))
	}
}

// warnOfChanges warns about changes that may be mistakes, such as keys that are removed or that come back from an old
// copy of the policy.
func (j joined) warnOfChanges(ctx context.Context, env *cli.Env, r Revision) {
	warnOfReturningKeys(env, r.before, r.doc)
	WarnOfRemovedKeys(ctx, env, j.connection(), r.before.Current(), r.doc)
	warnOfUnblocking(ctx, j.connection(), r.before.Current(), r.doc)
	warnOfPoolImages(env, r.before.Current(), r.doc)
	r.warnOfWrongAddresses(ctx, env)
	for _, line := range lockoutWarnings(r.before.Current(), r.doc) {
		env.Term.Warn("warning: %s", line)
	}
}

// warnOfSecondSignature warns and returns true if the user has already signed a different revision with the same number
// on this computer. If both got enough signatures, the policy history could fork into two valid versions.
//
// Revisions that must wait for stewards.delay before taking effect are ignored, because they cannot cause such a fork.
func (j joined) warnOfSecondSignature(r Revision) (second bool, err error) {
	if j.c == nil || r.waits() {
		return false, nil
	}
	waiting := j.c.WaitingRevision()
	signed, err := j.c.SignedRevisions()
	for _, other := range signed {
		if other.Revision == r.doc.Revision && other != r.Ref() && (waiting == nil || other.Hash != waiting.Proof.Hash()) {
			second = true
			j.c.Term.Warn("you already signed a different revision %d, %s. That signature stays valid, so sign this "+
				"one only if the other stewards will not sign that one: two complete revisions can fork the policy", other.Revision, other.Hash)
		}
	}
	return second, err
}

// addSignature signs a revision, and remembers that locally for warnOfSecondSignature.
func (j joined) addSignature(ctx context.Context, r *Revision, signer ssh.Signer) error {
	signed, err := client.SignPayload(ctx, statement.KindPolicy, r.proof.Payload, signer)
	if err != nil {
		return err
	}
	r.proof = r.proof.Add(signed.Signatures...)
	// Check after signing, because only the signature shows whether a security key asked for its PIN.
	if _, err := r.signatures(); err != nil {
		return cli.Denied("sign with a key created with: ssh-keygen -t ed25519-sk -O verify-required", "%v", err)
	}
	if j.c == nil {
		return nil
	}
	return j.c.NoteSigned(r.Ref())
}
