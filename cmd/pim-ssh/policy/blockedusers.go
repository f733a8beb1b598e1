package policy

import (
	"context"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// warnOfUnblocking names the users whose keys are all blocked, and who get a working one from a revision. That is right
// after a lost laptop, and wrong for a leaver. c is nil when no broker can be asked.
func warnOfUnblocking(ctx context.Context, c *cli.Connection, before, after *policy.Document) {
	if c == nil {
		return
	}
	brokers, err := c.API(ctx)
	if err != nil {
		return
	}
	blocked, _ := brokers.BlockedKeys(ctx) // brokers of 0.1.0 have no such route
	isBlocked := map[statement.Key]bool{}
	newest := map[statement.Person]broker.BlockedKey{}
	for _, b := range blocked {
		isBlocked[b.Key] = true
		newest[b.Of] = b
	}
	works := func(key statement.Key) bool { return !isBlocked[key] }
	for _, user := range slices.Sorted(maps.Keys(newest)) {
		if !slices.ContainsFunc(before.People[user].Keys, works) && slices.ContainsFunc(after.People[user].Keys, works) {
			c.Term.Warn("warning: %s blocked %s (%s), and this revision gives %[2]s a new key that works; if that is not "+
				"intended, block the user again: pim-ssh block %[2]s --why \"…\"", newest[user].By, user, newest[user].Why)
		}
	}
}
