package invitation

import (
	"context"
	"encoding/json/v2"
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/blocklist"
	"pim-ssh/cmd/pim-ssh/cli"
)

// joinCodeLife is how long a join code is valid. The user must reply, and the steward fetch the reply, within this time.
const joinCodeLife = statement.Day

// invitation is the steward's side of inviting a user. The exported fields are saved until the user is in the policy.
type invitation struct {
	Line string `json:"line"` // the join code; "" if no invitation is open
	// The policy revision that was current when the join code was created; the code contains its hash.
	Revision uint64            `json:"revision"`
	Factor   policy.FactorKind `json:"factor,omitzero"`
	Purpose  purpose           `json:"purpose,omitzero"`
	Proposed bool              `json:"proposed,omitzero"` // a revision that adds Key was sent to the brokers
	// The steward chose to make the root role require approval (see offerApproval).
	Approval bool `json:"approval,omitzero"`
	// Limits are saved, so that resuming without --host and --until does not give a role without limits.
	Limits limits `json:"limits,omitzero"`
	// Key is the public key that the user sent. Once saved here, it is never fetched again. So if the join code leaks
	// later, nobody can swap in another key, not even a broker.
	Key statement.Key `json:"key,omitzero"`

	c    *cli.Connection
	user statement.Person
	file savedFile
	line invite.Line
}

// loadInvitation returns the user's saved invitation if it can be resumed. Otherwise it returns an invitation without a
// join code.
func loadInvitation(ctx context.Context, c *cli.Connection, user statement.Person) (*invitation, error) {
	file, err := savedFileAt(c.Env, "invitations", string(user)+".json")
	if err != nil {
		return nil, err
	}
	inv := &invitation{c: c, user: user, file: file}
	if err := file.read(inv); err != nil || !inv.isOpen() {
		return inv, err
	}

	inv.line, err = invite.Parse(inv.Line)
	switch {
	case err != nil || inv.isOvertaken():
		return inv, inv.forget()
	case inv.Key == "" && inv.line.Expires <= c.Clock():
		c.Term.Info("the earlier join code for %s has expired", user)
		return inv, inv.forget()
	case inv.Proposed:
		return inv, inv.cancelIfRejected(ctx)
	}
	return inv, nil
}

// cancelIfRejected cancels the invitation if the key that the user sent was rejected: either the key is blocked, or the
// revision that would add it was stopped, declined or replaced. Such a key may have come from an impostor, so it must
// not be proposed again.
func (inv *invitation) cancelIfRejected(ctx context.Context) error {
	c := inv.c
	blocked, err := blocklist.BlockedKeys(ctx, c)
	if err != nil {
		return err
	}
	isKey := func(b broker.BlockedKey) bool { return b.Key == inv.Key }
	listsKey := func(doc *policy.Document) bool { return doc.ListsKey(inv.user, inv.Key) }
	if slices.ContainsFunc(blocklist.CurrentAndPendingRevisions(ctx, c), listsKey) && !slices.ContainsFunc(blocked, isKey) {
		return nil
	}
	c.Term.Warn("the key %s from the earlier join code was blocked, or its revision did not take effect; "+
		"do not publish a policy.yaml that adds it", inv.Key.Fingerprint())
	return inv.cancel(ctx)
}

func (inv *invitation) isOpen() bool { return inv.Line != "" }

// isForLostComputer reports whether this invitation is meant to replace the keys of a lost computer, and the new key is
// not in the policy yet.
func (inv *invitation) isForLostComputer() bool {
	return inv.Purpose == lostComputer && !inv.c.Policy().ListsKey(inv.user, inv.Key)
}

func (inv *invitation) policyAtStart() *policy.Document {
	return inv.c.Chain().Until(inv.Revision).Current()
}

// isOvertaken reports whether the user's keys in the policy have changed since the invitation was created. Such an
// invitation must not be resumed, because it could bring back a key that the stewards have removed.
//
// One change does not count: the newest revision may have added inv.Key, which is what this invitation is for.
func (inv *invitation) isOvertaken() bool {
	chain := inv.c.Chain()
	if chain.Place(statement.PolicyRef{Revision: inv.Revision, Hash: inv.line.Pin}) != policy.Known {
		return true
	}

	before := inv.policyAtStart().People[inv.user].Keys
	newest := chain.Ref().Revision
	for revision := inv.Revision + 1; revision <= newest; revision++ {
		doc, _ := chain.At(revision)
		if keys := doc.People[inv.user].Keys; !slices.Equal(keys, before) {
			return revision < newest || !slices.Contains(keys, inv.Key)
		}
	}
	return false
}

// open creates a new join code, and cancels any earlier one.
func (inv *invitation) open(ctx context.Context, factor policy.FactorKind, purpose purpose) error {
	approval := inv.Approval
	if err := inv.cancel(ctx); err != nil {
		return err
	}

	address, err := inv.c.Read(ctx, (*api.Client).ReadyAddress)
	if err != nil {
		return err
	}
	pinned := inv.c.Chain().Ref()
	if inv.line, err = invite.New(invite.User, address, pinned.Hash, inv.c.Clock().Add(joinCodeLife)); err != nil {
		return err
	}

	inv.Line = inv.line.Text()
	inv.Revision = pinned.Revision
	inv.Factor = factor
	inv.Purpose = purpose
	inv.Approval = approval
	return inv.file.write(inv)
}

func (inv *invitation) forget() error {
	*inv = invitation{c: inv.c, user: inv.user, file: inv.file}
	return inv.file.remove()
}

// cancel deletes the saved invitation, which is enough to make its join code useless. It also tries to mark the
// invitation as cancelled on the broker, so that the invited user stops waiting.
func (inv *invitation) cancel(ctx context.Context) error {
	if inv.isOpen() {
		// Mark the invitation as cancelled on the broker. Ignore the error, because the broker's copy may have expired,
		// or that broker may no longer exist.
		_ = inv.putLetter(ctx, true)
		inv.c.Term.Info("cancelled the join code for %s", inv.user)
	}
	return inv.forget()
}

func (inv *invitation) putLetter(ctx context.Context, cancelled bool) error {
	data, err := json.Marshal(letter{User: inv.user, From: inv.c.Person(), Factor: inv.Factor, Purpose: inv.Purpose, Cancelled: cancelled})
	if err != nil {
		return err
	}
	brokers, err := inv.c.API(ctx)
	if err != nil {
		return err
	}
	return brokers.PutLetter(ctx, inv.line, data)
}

// invitedJSON is what user add prints with --json before it waits.
type invitedJSON struct {
	User    statement.Person `json:"user"`
	State   string           `json:"state"` // always "invited"
	Line    string           `json:"line"`
	Expires statement.Time   `json:"expires"`
}

// receiveKey sets Key to the user's reply. If there is none yet, it prints the join code and waits, unless --no-wait is
// set.
func (inv *invitation) receiveKey(ctx context.Context, o AddOptions) error {
	if inv.Key != "" {
		return nil
	}

	c := inv.c
	if err := inv.putLetter(ctx, false); err != nil {
		return cli.WithHint(err, "run this command again; if that broker is gone, add --new-code")
	}
	if done, err := inv.readReply(ctx); done || err != nil {
		return err
	}

	if c.JSON() {
		if err := c.Term.JSON(invitedJSON{inv.user, "invited", inv.Line, inv.line.Expires}); err != nil {
			return err
		}
	} else if inv.user == policy.BackupJob {
		c.Term.Info("run this as root on a Linux machine, which may be the broker; KEY is the public key for backups (age1…):")
		c.Term.Result("/usr/share/pim-ssh/setup-backup %s KEY", inv.Line)
	} else {
		c.Term.Info("send this command to %s privately; it works once, until %s:", inv.user, c.Until(inv.line.Expires))
		c.Term.Result("pim-ssh login %s", inv.Line)
	}

	repeat := "repeat this command"
	if o.NewCode {
		repeat += " without --new-code or --new-computer"
	}
	if o.NoWait {
		c.Term.Info("when %s has run it, %s", inv.user, repeat)
		return nil
	}
	c.Term.Info("waiting for %s; you can press Ctrl-C, and later %s", inv.user, repeat)
	return poll(ctx, c.Env, func() (bool, error) { return inv.readReply(ctx) })
}

// readReply saves the user's public key if it has arrived at the broker. It checks that the join code has not expired,
// because the broker cannot be trusted to check that.
func (inv *invitation) readReply(ctx context.Context) (done bool, err error) {
	const again = "repeat this command to get a new join code"
	brokers, err := inv.c.API(ctx)
	if err != nil {
		return false, err
	}

	mail, err := brokers.ReadMailbox(ctx, inv.line)
	switch {
	case inv.line.Expires <= inv.c.Clock():
		return false, &cli.TimedOut{For: "the key of " + string(inv.user) + ", and the join code has expired", Hint: again}
	case broker.KindOf(err) == broker.Missing:
		return false, cli.Missing("repeat this command", "the broker at %s has lost the invitation", inv.line.Address)
	case err != nil || mail.Reply == nil:
		return false, err
	}

	key, err := inv.parseReply(mail.Reply)
	if err != nil {
		return false, errors.Join(cli.Invalid(again, "cannot add the key that was sent for %s: %v", inv.user, err), inv.cancel(ctx))
	}
	inv.Key = key
	return true, inv.file.write(inv)
}

func (inv *invitation) parseReply(reply []byte) (statement.Key, error) {
	key, err := statement.ParseKey(string(reply))
	if err != nil {
		return "", err
	}
	if owner, isListed := inv.c.Policy().KeyOwner(key); isListed && owner != inv.user {
		return "", errors.New("it belongs to " + string(owner))
	}
	if owner, _ := inv.c.Chain().LastOwner(key); owner != "" && inv.Purpose == lostComputer {
		return "", errors.New("it is not new, so the lost computer may have it")
	}
	if inv.Factor != policy.NoFactor && !key.SecurityKey() {
		return "", errors.New("it is not a security key")
	}
	return key, nil
}
