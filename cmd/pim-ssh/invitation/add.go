package invitation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/blocklist"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
	"pim-ssh/cmd/pim-ssh/term"
	"pim-ssh/cmd/pim-ssh/userview"
)

// AddOptions are the flags of pim-ssh user add.
type AddOptions struct {
	Edit                                  cli.EditFlags
	Roles, Groups, Subjects               []string
	HasRoles                              bool // true if --role or --group was passed, even with an empty value
	Account, Keys, Passkey                string
	Steward, SecurityKey, NewCode, NoWait bool
	Lost, Admin, HasKeys                  bool
	Limits                                limits
}

// addedJSON is the last object that user add prints with --json.
type addedJSON struct {
	User statement.Person `json:"user"`
	Key  statement.Key    `json:"key,omitzero"`
	// The login command that the new user should run; set only if the steward gave their keys with --keys.
	Next string `json:"next,omitzero"`
	policyedit.Outcome
}

// AddUser implements pim-ssh user add. If the change needs a new key and none was given, it prints a join code and
// waits for the user to send one. It then proposes the change to the policy.
func AddUser(ctx context.Context, env *cli.Env, name string, o AddOptions) error {
	user, err := policyedit.ParseUser(name)
	if err != nil {
		return err
	}
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}

	inv, err := loadInvitation(ctx, c, user)
	if err != nil {
		return err
	}
	ch, err := prepare(ctx, inv, o)
	if err != nil {
		return err
	}

	if ch.purpose == lostComputer {
		if err := blocklist.BlockLostKeys(ctx, c, user, o.Edit.Yes, inv.Key); err != nil {
			return err
		}
	}

	if inv.isOpen() {
		inv.Limits = ch.limits
		if err := inv.file.write(inv); err != nil {
			return err
		}
		if err := inv.receiveKey(ctx, o); err != nil || inv.Key == "" {
			return err
		}
		ch.keys = []policyfile.PublicKey{{Key: inv.Key}}
		env.Term.Warn("received the key %s; check that %s sees the same fingerprint", inv.Key.Fingerprint(), user)
		if err := c.Update(ctx); err != nil {
			return err
		}
	}

	outcome, err := policyedit.Edit(ctx, c, o.Edit, ch.apply)
	switch {
	case errors.Is(err, policyedit.ErrNotSigned):
		err = errors.Join(err, inv.cancel(ctx))
	case err == nil && outcome.InForce():
		err = inv.file.remove()
	case inv.isOpen() && outcome.Revision > 0:
		inv.Proposed = true
		err = errors.Join(err, inv.file.write(inv))
	}
	if err != nil {
		return err
	}

	if ch.purpose == lostComputer {
		blocklist.WarnOfPoolKeys(c, user)
		if len(c.Policy().People[user].Subjects) > 0 {
			c.Term.Warn("a block of %s also covers SSO; when this revision is in effect, end the user's sessions at the "+
				"identity provider, and run: pim-ssh unblock %[1]s --why \"new computer\"", user)
		}
	}

	added := addedJSON{User: user, Key: inv.Key, Outcome: outcome}
	if o.HasKeys {
		if added.Next, err = loginCommand(ctx, c); err != nil {
			return err
		}
	}
	return cmp.Or(printAdded(c, ch, added), checkNotBlocked(ctx, c, ch))
}

// checkNotBlocked fails if an added key cannot be used yet, as when a removed user returns, or if the brokers
// do not say.
func checkNotBlocked(ctx context.Context, c *cli.Connection, ch change) error {
	blocked, err := blocklist.BlockedKeys(ctx, c)
	if err != nil && len(ch.keys) > 0 {
		return cli.Invalid("pim-ssh block --list", "%s is added, but it is unknown whether their key is blocked: %v", ch.user, err)
	}
	for _, b := range blocked {
		if slices.ContainsFunc(ch.keys, func(added policyfile.PublicKey) bool { return added.Key == b.Key }) {
			return cli.Invalid(`pim-ssh unblock `+b.Key.Fingerprint()+` --why "…"`, "%s is added, but that key is still blocked (%q)", ch.user, b.Why)
		}
	}
	return nil
}

// prepare turns the flags of user add into a policy change. If the user has to send a key, it also creates a join code,
// unless there is a suitable one already. It validates the change first, so that nobody is invited who could not be
// added.
func prepare(ctx context.Context, inv *invitation, o AddOptions) (ch change, err error) {
	c := inv.c
	doc := inv.c.Policy()
	ch = change{user: inv.user, account: statement.Account(o.Account), steward: o.Steward, purpose: inv.Purpose,
		groups: o.Groups, subjects: o.Subjects,
		limits: limits{cmp.Or(o.Limits.Hosts, inv.Limits.Hosts), cmp.Or(o.Limits.Until, inv.Limits.Until)}}
	if o.Admin {
		ch.like = c.Person()
	}
	if err := ch.readKeys(ctx, c, o); err != nil {
		return ch, err
	}

	_, isListed := doc.People[inv.user]
	switch {
	case o.Lost && !isListed:
		return ch, cli.Missing("pim-ssh user list", "%s is not in the policy", inv.user)
	case o.Lost:
		ch.purpose = lostComputer
	case o.HasKeys && inv.isForLostComputer():
		return ch, cli.Usage("add --lost, which replaces them", "the keys of %s's lost computer are still in the policy", inv.user)
	case o.HasKeys:
		// The steward supplied the keys directly. Reset the purpose to its default, in case an earlier invitation for
		// this user had another.
		ch.purpose = newRights
	case o.NewCode && isListed && !inv.isForLostComputer():
		ch.purpose = secondComputer
	}
	if isListed && ch.purpose == newRights && !inv.isOpen() && (o.HasKeys || (!o.HasRoles && !o.Admin && !o.Steward)) {
		c.Term.Info("%s is already a user; to invite another computer of theirs, add --new-computer", inv.user)
	}

	startsAgain := ch.purpose != inv.Purpose || o.NewCode || o.HasKeys
	if inv.isOpen() && !startsAgain {
		doc = inv.policyAtStart()
		_, isListed = doc.People[inv.user]
	}

	for _, role := range o.Roles {
		ch.roles = append(ch.roles, statement.RoleName(role))
	}
	// A new user gets the policy's only role without naming it, but only if it needs approval.
	var unnamed []statement.RoleName
	if roles := withoutBackupJob(doc.Roles); !o.HasRoles && !o.Steward && !isListed && inv.user != policy.BackupJob && len(roles) == 1 {
		unnamed = roles
	}
	ch.roles = append(ch.roles, lists.Keep(unnamed, func(name statement.RoleName) bool {
		return !c.Policy().Roles[name].NeedsNoApproval()
	})...)

	if err := ch.checkLimits(ctx, c); err != nil {
		return ch, err
	}
	if inv.Key == "" || startsAgain {
		if err := checkChange(ctx, c, o.Edit, ch); err != nil {
			return ch, err
		}
	}

	if ch.couldApprove(c, unnamed) {
		if !inv.isOpen() || startsAgain {
			if inv.Approval, err = offerApproval(ctx, c, inv.user, o.Edit.Yes); err != nil {
				return ch, err
			}
		}
		if inv.Approval {
			ch.approvers = []statement.Person{c.Person(), inv.user}
			ch.roles = append(ch.roles, unnamed...)
		}
	}

	factor := ch.requiredMFA(c.Policy())
	if o.SecurityKey {
		factor = policy.SecurityKey
	}
	if o.HasKeys {
		if err := ch.checkMFA(doc, factor); err != nil {
			return ch, err
		}
		return ch, inv.cancel(ctx)
	}

	needsKey := !isListed || ch.purpose != newRights || (factor != policy.NoFactor && !doc.HasSecurityKey(inv.user))
	hasSuitableLine := inv.isOpen() && !factor.StrongerThan(inv.Factor)
	if startsAgain || (needsKey && !hasSuitableLine) {
		err = inv.open(ctx, factor, ch.purpose)
	}
	return ch, err
}

// checkChange tests that the change can be applied to the policy, without saving it. If a new user has not sent a key
// yet, the test uses a random key.
func checkChange(ctx context.Context, c *cli.Connection, flags cli.EditFlags, ch change) error {
	if _, isListed := c.Policy().People[ch.user]; !isListed && len(ch.keys) == 0 {
		_, key, err := client.NewKey(c.Random)
		if err != nil {
			return err
		}
		ch.keys = []policyfile.PublicKey{{Key: key}}
	}
	return policyedit.CheckEditable(ctx, c, flags, ch.apply)
}

// couldApprove reports whether the root role from pim-ssh init still needs no approval, and the change gives it to a user
// who could approve the steward's requests. That is nobody with limits, because the right to approve has none.
func (ch change) couldApprove(c *cli.Connection, unnamed []statement.RoleName) bool {
	doc := c.Policy()
	root := doc.Roles[firstRole]
	if !root.Approvals.None || ch.limits != (limits{}) || ch.user == c.Person() || len(doc.EligibilityOf(ch.user, firstRole)) > 0 {
		return false
	}
	joinsGroup := slices.ContainsFunc(ch.groups, func(group string) bool { return slices.Contains(root.Eligible, policy.Name(group)) })
	return joinsGroup || slices.Contains(doc.Members(root.Eligible), ch.like) || slices.Contains(slices.Concat(ch.roles, unnamed), firstRole)
}

// offerApproval asks whether the root role from pim-ssh init should require approval from now on.
func offerApproval(ctx context.Context, c *cli.Connection, user statement.Person, yes bool) (bool, error) {
	card := term.Card{Title: fmt.Sprintf("The role %s needs no approval; with %s, it can require one", firstRole, user),
		Fields: []term.Field{
			term.NewField("approvers", fmt.Sprintf("%s and %s, but not of their own requests", c.Person(), user)),
			term.NewField("effect", fmt.Sprintf("current grants for %s end, with their sessions", firstRole)),
		}}
	if yes {
		c.Term.StderrCard(card)
		return true, nil
	}
	return c.Term.ConfirmByDefault(ctx, card, fmt.Sprintf("require approval for %s?", firstRole))
}

func printAdded(c *cli.Connection, ch change, outcome addedJSON) error {
	if c.JSON() {
		return c.Term.JSON(outcome)
	}

	roles := slices.Compact(userview.Describe(c, ch.user).EligibilityLines)
	switch {
	case ch.purpose != newRights && outcome.Key != "" && outcome.InForce():
		c.Term.Info("%s can now use the computer with the key %s; for yet another, run: pim-ssh user add %[1]s --new-computer",
			ch.user, outcome.Key.Fingerprint())
	case !outcome.InForce():
		c.Term.Info("%s gets access when revision %d takes effect", ch.user, outcome.Revision)
	case len(roles) > 0:
		c.Term.Info("%s is in the policy, and can request: %s", ch.user, cli.List(roles))
		c.Term.Detail("to see the requests that wait for your approval, run:\n  pim-ssh inbox")
	default:
		c.Term.Info("%s is in the policy, but cannot request any role; to change that, run:\n  pim-ssh user add %[1]s --role ROLE", ch.user)
	}

	if outcome.Next != "" {
		c.Term.Info("send %s this command:", ch.user)
		c.Term.Result("%s", outcome.Next)
	}
	return nil
}
