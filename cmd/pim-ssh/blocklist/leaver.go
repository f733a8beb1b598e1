package blocklist

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// Leaver is a user who leaves the policy, with the credentials that must stop working.
type Leaver struct {
	User     statement.Person
	Keys     []statement.Key
	Subjects []api.SeenSubject
}

// FindLeaver returns every key that any revision has listed for a user, and their latest SSO identities, including those
// that pending revisions would add. It leaves out what the current or the next revision gives to somebody else, as after
// a change of name.
func FindLeaver(chain policy.Chain, next *policy.Document, user statement.Person, pending ...*policy.Document) Leaver {
	l := Leaver{User: user}
	history := revisionsListing(chain, user)
	for _, doc := range slices.Concat(pending, history) {
		l.Keys = slices.Concat(l.Keys, doc.People[user].Keys, doc.People[user].Passkeys)
	}
	l.Keys = lists.SortedSet(l.Keys)
	// Ignore older subjects, which may be typing errors that name other users. The error means that there is no subject.
	l.Subjects, _ = listedSubjects(slices.Concat(pending, history[:min(1, len(history))]), user, "")

	for _, doc := range []*policy.Document{chain.Current(), next} {
		l.Keys = lists.Drop(l.Keys, func(key statement.Key) bool {
			owner, isListed := doc.KeyOrPasskeyOwner(key)
			return (isListed && owner != user) || slices.Contains(broker.Unblockable(doc), key)
		})
		l.Subjects = lists.Drop(l.Subjects, func(s api.SeenSubject) bool {
			owner, isListed := doc.SubjectOwner(s.Issuer, s.Subject)
			_, isIssuer := doc.Issuers[s.Issuer]
			return (isListed && owner != user) || !isIssuer
		})
	}
	return l
}

// revisionsListing returns a revision for each version of a user's entry, newest first.
func revisionsListing(chain policy.Chain, user statement.Person) []*policy.Document {
	return lists.Keep(slices.Collect(chain.Versions(1, policy.TopicUser(user))), func(doc *policy.Document) bool {
		_, isListed := doc.People[user]
		return isListed
	})
}

// DroppedBy returns the users whom the next revision drops, except those who have nothing to block.
func DroppedBy(chain policy.Chain, next *policy.Document) (leavers []Leaver) {
	for _, user := range lists.SortedKeys(chain.Current().People) {
		if _, stays := next.People[user]; !stays {
			leavers = append(leavers, FindLeaver(chain, next, user))
		}
	}
	return lists.Drop(leavers, Leaver.IsEmpty)
}

// IsEmpty reports whether there is nothing to block.
func (l Leaver) IsEmpty() bool { return len(l.Keys)+len(l.Subjects) == 0 }

// BlockLostKeys blocks every key that a user has had, except those to keep.
func BlockLostKeys(ctx context.Context, c *cli.Connection, user statement.Person, yes bool, keep ...statement.Key) error {
	lost := Leaver{User: user, Keys: lists.Without(FindLeaver(c.Chain(), c.Policy(), user).Keys, keep...)}
	_, err := lost.Block(ctx, c, "lost computer", yes)
	return err
}

// Block blocks one leaver, and reports whether they are blocked now. On a terminal, it first asks whether other users'
// grants may end, unless yes is set.
func (l Leaver) Block(ctx context.Context, c *cli.Connection, why string, yes bool) (bool, error) {
	open, _ := c.UnverifiedGrants(ctx) // best effort: a block must work even if grants cannot be listed
	due, spared := planBlocks(ctx, c, []Leaver{l})
	WarnOfSpared(c, spared)
	if len(due) == 0 {
		return len(spared) == 0, nil
	}

	if approved := approvedBy(l.User, open); len(approved) > 0 && !yes && c.MayAsk() {
		card := term.Card{Title: fmt.Sprintf("a block of %s also ends the grants that they approved, with their sessions", l.User),
			Fields: []term.Field{{Label: "ends", Lines: approved}}}
		if err := c.Agree(ctx, card, false, fmt.Sprintf("block %s now?", l.User), cli.Invalid("", "nothing was blocked")); err != nil {
			return false, err
		}
	}

	err := submitBlocks(ctx, c, due, why)
	printEnded(ctx, c, open, l.User, false)
	return err == nil, err
}

// approvedBy describes the grants that a user has approved.
func approvedBy(user statement.Person, grants []api.GrantView) (lines []string) {
	for _, g := range grants {
		if slices.ContainsFunc(g.Dossier.Decisions, func(p statement.Proof) bool { return summary.Body[statement.Decision](p).Person == user }) {
			lines = append(lines, fmt.Sprintf("%s (%s, %s)", cli.ShortID(g.ID), g.Person, g.Role))
		}
	}
	return lines
}

// BlockLeavers blocks leavers without asking. It returns those whom it must spare (see planBlocks).
func BlockLeavers(ctx context.Context, c *cli.Connection, leavers []Leaver, why string) (spared []Leaver, err error) {
	if len(leavers) == 0 {
		return nil, nil
	}
	due, spared := planBlocks(ctx, c, leavers)
	return spared, submitBlocks(ctx, c, due, why)
}

// WarnOfSpared says who was not blocked, and how to finish the job.
func WarnOfSpared(c *cli.Connection, spared []Leaver) {
	for _, l := range spared {
		reason := "the policy cannot be changed without them (if their key is lost, the custodians can replace it)"
		if l.User == c.Person() {
			reason = "you still need your key"
		}
		c.Term.Warn("%s is NOT blocked, because %s; once the revision is in effect, a steward runs:", l.User, reason)
		for _, key := range l.Keys {
			c.Term.Warn(`  pim-ssh block %s --why "…"`, key.Fingerprint())
		}
		for _, s := range l.Subjects {
			c.Term.Warn(`  pim-ssh block %s@%s --subject %s --why "…"`, l.User, s.Issuer, text.ShellWord(s.Subject))
		}
	}
}

// planBlocks leaves out what is blocked already, so that a repeated command raises no second alert. It spares the caller,
// and it spares stewards if too few others could sign a revision.
func planBlocks(ctx context.Context, c *cli.Connection, leavers []Leaver) (due, spared []Leaver) {
	// If these calls fail, nothing counts as blocked.
	keys, _ := BlockedKeys(ctx, c)
	subjects, _ := c.Read(ctx, (*api.Client).BlockedSubjects)
	blocked := Blocks{keys, subjects}

	doc := c.Policy()
	canSign := lists.Keep(doc.Stewards.People, func(steward statement.Person) bool {
		return !slices.ContainsFunc(leavers, func(l Leaver) bool { return l.User == steward }) &&
			slices.ContainsFunc(doc.People[steward].Keys, func(key statement.Key) bool {
				return !blocked.hasKey(key) && (key.SecurityKey() || doc.Stewards.SecondFactor == policy.NoFactor)
			})
	})

	for _, l := range leavers {
		l.Keys = lists.Drop(l.Keys, blocked.hasKey)
		l.Subjects = lists.Drop(l.Subjects, func(s api.SeenSubject) bool {
			return blocked.hasSubject(api.BlockedSubject{Issuer: s.Issuer, Subject: s.Subject})
		})
		entry, isListed := doc.People[l.User]
		hasOnlyOldKeys := isListed && len(l.Subjects) == 0 && len(lists.Without(l.Keys, entry.Keys...)) == len(l.Keys)
		isNeeded := l.User == c.Person() || (doc.Steward(l.User) && len(canSign) < doc.Stewards.Threshold)
		switch {
		case l.IsEmpty():
		case isNeeded && !hasOnlyOldKeys:
			spared = append(spared, l)
		default:
			due = append(due, l)
		}
	}
	return due, spared
}

// submitBlocks blocks the leavers that planBlocks has found due, and goes on after a failure. It prints only to stderr,
// because stdout has the result of the command that removes them.
func submitBlocks(ctx context.Context, c *cli.Connection, due []Leaver, why string) (notBlocked error) {
	defer Save(ctx, c)
	for _, l := range due {
		err := sendKeyBlocks(ctx, c, l.User, l.Keys, why)
		for _, s := range l.Subjects {
			_, failed := sendSubjectBlock(ctx, c, statement.SubjectBlock{Of: l.User, Issuer: s.Issuer, Subject: s.Subject, Why: why})
			err = errors.Join(err, failed)
		}
		if err != nil {
			notBlocked = errors.Join(notBlocked, fmt.Errorf("%s is NOT blocked: %w", l.User, err))
			continue
		}

		what := text.Count(len(l.Keys), "key")
		if len(l.Subjects) > 0 {
			what += " and the SSO identity"
		}
		c.Term.Info(`blocked %s of %s; to undo that: pim-ssh unblock %[2]s --why "…"`, what, l.User)
		WarnOfPoolKeys(c, l.User)
	}
	return notBlocked
}

// sendKeyBlocks blocks each key under the name of its last owner, as brokers require. That is the given user if no revision
// has listed the key yet.
func sendKeyBlocks(ctx context.Context, c *cli.Connection, user statement.Person, keys []statement.Key, why string) (err error) {
	byOwner := map[statement.Person][]statement.Key{}
	for _, key := range keys {
		owner, _ := c.Chain().LastOwner(key)
		owner = cmp.Or(owner, user)
		byOwner[owner] = append(byOwner[owner], key)
	}
	for _, owner := range lists.SortedKeys(byOwner) {
		err = errors.Join(err, submitWithWaiting(c, statement.Block{Of: owner, Keys: byOwner[owner], Why: why}, func(body statement.Block) error {
			_, err := sendBlock(ctx, c, body)
			return err
		}))
	}
	return err
}
