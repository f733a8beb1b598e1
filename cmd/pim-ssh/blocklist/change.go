package blocklist

import (
	"context"
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Change describes a block or an unblock, as given on the command line.
type Change struct {
	Name, Subject, Why string
	Lift               bool
	// both is set if the change covers SSH keys as well as SSO identities. The grants that it ends are then printed
	// once after the two steps, instead of after each.
	both bool

	Revisions []*policy.Document // the current revision, and any that have not taken effect yet
}

// User returns Name as the name of a user.
func (typed Change) User() statement.Person { return cli.TypedUser(typed.Name) }

// Apply blocks or unblocks both the SSH keys and the SSO identities that typed.Name refers to. If one of the two steps
// fails, the other is still tried.
func (typed Change) Apply(ctx context.Context, c *cli.Connection) error {
	typed = typed.forListedOwner(c)
	keys := func() error { return typed.applyToKeys(ctx, c) }
	switch hasKeys, hasSubjects, err := typed.kinds(ctx, c); {
	case err != nil:
		return err
	case !hasSubjects:
		return keys()
	case !hasKeys:
		return typed.applyToSubjects(ctx, c)
	}

	typed.both = true
	open, _ := c.UnverifiedGrants(ctx) // best effort: used only to print which grants ended
	subjects := func() error { return typed.applyToSubjects(ctx, c) }
	first := subjects
	last := keys
	// A user who is blocking themselves still has to sign the second step. So if they sign through their SSO session,
	// block their SSO identity last.
	if typed.User() == c.Person() && !c.SignsByListedKey() {
		first = keys
		last = subjects
	}

	err := errors.Join(first(), last())
	printEnded(ctx, c, open, typed.User(), typed.Lift)
	return err
}

// forListedOwner widens `block NAME@ISSUER --subject ID` to block all of a user's credentials, if the policy lists a
// user with that SSO subject.
//
// The command may come from a directory service that knows the user only by subject. Blocking just the SSO identity
// would leave the user's SSH keys working.
func (typed Change) forListedOwner(c *cli.Connection) Change {
	if typed.Lift || typed.Subject == "" || !typed.User().FromDirectory() {
		return typed
	}
	_, issuer := typed.User().CutIssuer()
	if owner, isListed := c.Policy().SubjectOwner(issuer, typed.Subject); isListed {
		c.Term.Info("subject %q belongs to %s in the policy", typed.Subject, owner)
		typed.Name = string(owner)
		typed.Subject = ""
	}
	return typed
}

// kinds reports whether the name refers to keys, SSO identities or both.
func (typed Change) kinds(ctx context.Context, c *cli.Connection) (hasKeys, hasSubjects bool, err error) {
	_, isMachine := c.Policy().Machines[typed.User()]
	_, notUser := statement.ParseAnyPerson(string(typed.User()))
	if typed.Subject != "" || isMachine {
		return false, true, nil
	}
	_, _, noKeys := typed.findKeys(ctx, c)
	hasKeys = broker.KindOf(noKeys) != broker.Missing
	if notUser != nil {
		return true, false, nil
	}

	if typed.Lift {
		blocked, err := c.Read(ctx, (*api.Client).BlockedSubjects)
		return hasKeys, slices.ContainsFunc(blocked, func(b api.BlockedSubject) bool { return b.Of == typed.User() }), err
	}
	_, noSubjects := listedSubjects(typed.Revisions, typed.User(), "")
	return hasKeys, noSubjects == nil || (!hasKeys && typed.User().FromDirectory()), nil
}
