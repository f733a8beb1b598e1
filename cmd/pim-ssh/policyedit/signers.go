package policyedit

import (
	"context"
	"slices"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// signatures returns who has signed the revision so far. It fails unless every signer is a steward or a custodian.
func (r Revision) signatures() (policy.Signatures, error) {
	var signers []statement.Signer
	if len(r.proof.Signatures) > 0 {
		var err error
		if signers, err = statement.OpenPayload(statement.KindPolicy, r.proof); err != nil {
			return policy.Signatures{}, err
		}
	}
	return r.signedBy().Signatures(r.doc, signers)
}

// findSigner finds the key that signs: a custodian's, or a steward's.
func findSigner(ctx context.Context, env *cli.Env, flags RevisionFlags, r Revision) (ssh.Signer, error) {
	have, err := r.signatures()
	if err != nil {
		return nil, err
	}
	if flags.Custodian != "" {
		return custodianKey(ctx, env, flags, r, have)
	}
	return stewardKey(ctx, env, flags, r, have)
}

func custodianKey(ctx context.Context, env *cli.Env, flags RevisionFlags, r Revision,
	have policy.Signatures) (ssh.Signer, error) {
	if flags.Person != "" {
		return nil, cli.Usage("--custodian "+flags.Custodian,
			"--user and --custodian cannot be used together: if you are both a steward and a custodian, sign twice")
	}
	if r.doc.Revision == 1 {
		return nil, cli.Usage("pim-ssh policy sign FILE --first", "the first revision can only be signed by its stewards")
	}

	custodians := r.signedBy().Custodians()
	key, is := custodians[policy.CustodianName(flags.Custodian)]
	switch {
	case len(custodians) == 0:
		return nil, cli.Denied("ask a steward to sign", "revision %d has no custodians", r.doc.Revision-1)
	case !is:
		return nil, cli.Denied("ask one of: "+cli.List(lists.SortedKeys(custodians)),
			"%s is not a custodian in revision %d",
			flags.Custodian, r.doc.Revision-1)
	case slices.Contains(have.Custodians, policy.CustodianName(flags.Custodian)):
		return nil, cli.Denied("ask another custodian to sign", "%s has already signed this revision", flags.Custodian)
	}

	signer, err := env.Keys("").Find(ctx, env.SigningKey, []statement.Key{key})
	switch {
	case err != nil && env.SigningKey == "":
		return nil, cli.Denied("the same command with --key FILE, using the custodian's break-glass key",
			"the key of custodian %s is not in the ssh-agent",
			flags.Custodian)
	case broker.KindOf(err) == broker.Denied:
		return nil, cli.Denied("ssh-keygen -lf FILE, to see which key a file contains", "%s is not the key of custodian %s, %s",
			env.SigningKey,
			flags.Custodian, key.Fingerprint())
	}
	return signer, err
}

// stewardKey finds the key of a steward who has not signed yet. It picks the steward named with --user. By default, it
// picks the user in this computer's saved settings or, failing that, any steward whose key is on this computer.
func stewardKey(ctx context.Context, env *cli.Env, flags RevisionFlags, r Revision,
	have policy.Signatures) (ssh.Signer, error) {
	doc := r.signedBy()
	person := statement.Person(flags.Person)
	usualKey := ""
	if person == "" && env.SigningKey == "" {
		if s, err := env.ReadSettings(); err == nil {
			person = s.Person
			usualKey = s.Key
		}
	}

	if person != "" && !doc.Steward(person) {
		return nil, cli.Denied("ask one of: "+cli.List(doc.Stewards.People), "%s is not a steward", person)
	}
	if slices.Contains(have.Stewards, person) {
		return nil, cli.Denied("ask another steward to sign", "%s has already signed this revision", person)
	}

	accepted := []statement.Key{}
	for _, steward := range doc.Stewards.People {
		if (person == "" || steward == person) && !slices.Contains(have.Stewards, steward) {
			accepted = append(accepted, doc.People[steward].Keys...)
		}
	}

	touch := keys.Touches[doc.RevisionFactor(r.doc)]
	if touch != client.NoTouch {
		if err := r.checkSecurityKeysAreListed(); err != nil {
			return nil, err
		}
	}
	// The policy may require a security key's PIN, which cannot be checked yet. Only a finished signature shows whether
	// the PIN was entered, so addSignature checks that later.
	return env.Keys(usualKey).Signer(ctx, env.SigningKey, accepted, touch)
}

// checkSecurityKeysAreListed is for a revision that must be signed with security keys. It fails if the current policy
// lists a security key for too few stewards. Keys that the new revision adds do not count, because they cannot sign
// that same revision.
func (r Revision) checkSecurityKeysAreListed() error {
	doc := r.signedBy()
	lacking := lists.Drop(doc.Stewards.People, doc.HasSecurityKey)
	if len(doc.Stewards.People)-len(lacking) >= doc.Stewards.Threshold {
		return nil
	}
	return cli.Invalid("pim-ssh policy require-mfa, which adds your security key in one revision and requires it in the next",
		"a revision that requires security keys must be signed with them, but the current policy lists none for %s", cli.List(lacking))
}

// printMissing prints who still has to sign, and the command that they should run.
func (r Revision) printMissing(env *cli.Env, have policy.Signatures, path string) {
	if have.Needed == 0 && len(have.Custodians) == 0 {
		env.Term.Info("%d of %d stewards have signed; the next one runs: pim-ssh policy sign %s", len(have.Stewards),
			have.Threshold, path)
		return
	}

	doc := r.signedBy()
	needed := max(have.Needed, doc.Breakglass.Needed)
	env.Term.Info("%d of %d stewards and %d of %d custodians have signed", len(have.Stewards), have.Threshold,
		len(have.Custodians), needed)
	if have.Needed == 0 {
		env.Term.Info("it takes effect once %s signed, or %s after %d custodians have signed instead",
			countHave(have.Threshold, "steward"), doc.Breakglass.Delay.TextInOneUnit(), needed)
	}

	stewards := lists.Without(doc.Stewards.People, have.Stewards...)
	if missing := have.Threshold - len(have.Stewards); missing > 0 {
		env.Term.Info("%s: pim-ssh policy sign %s", cli.SomeOf(missing, stewards), path)
	}
	custodians := lists.Without(lists.SortedKeys(doc.Breakglass.Custodians), have.Custodians...)
	if missing := needed - len(have.Custodians); missing > 0 {
		env.Term.Info("%s: pim-ssh policy sign %s --custodian NAME --key FILE", cli.SomeOf(missing, custodians), path)
	}
}

func countHave(n int, who string) string {
	if n == 1 {
		return "1 " + who + " has"
	}
	return text.Count(n, who) + " have"
}
