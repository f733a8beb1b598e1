package policyedit

import (
	"context"
	"fmt"
	"os"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// warnOfUnblocking warns if a revision lets a blocked user back in by giving them a new key. That is intended after a
// lost laptop, but a mistake if the user has left the company. For each such user, it returns the key that was blocked
// last. It also warns about a key that is added while it is blocked. It does nothing if c is nil,
// which means that no broker can be contacted.
func warnOfUnblocking(ctx context.Context, c *cli.Connection, before, after *policy.Document) (undone []broker.BlockedKey) {
	if c == nil {
		return nil
	}
	blocked, _ := c.Read(ctx, (*api.Client).BlockedKeys) // a failure only costs these warnings

	isBlocked := map[statement.Key]bool{}
	newest := map[statement.Person]broker.BlockedKey{}
	for _, b := range blocked {
		isBlocked[b.Key] = true
		newest[b.Of] = b
		if owner, isListed := after.KeyOrPasskeyOwner(b.Key); isListed && !before.HoldsKeyOrPasskey(owner, b.Key) {
			c.Term.Warn("warning: this key of %s is blocked (%q); to use it: pim-ssh unblock %s --why \"…\"", owner, b.Why, b.Key.Fingerprint())
		}
	}
	hasWorkingKey := func(entry policy.PersonEntry) bool {
		return slices.ContainsFunc(slices.Concat(entry.Keys, entry.Passkeys), func(key statement.Key) bool { return !isBlocked[key] })
	}

	for _, user := range lists.SortedKeys(newest) {
		if !hasWorkingKey(before.People[user]) && hasWorkingKey(after.People[user]) {
			undone = append(undone, newest[user])
			c.Term.Warn("warning: %s blocked %s (%q), and this revision gives %[2]s a new key that works; if that is not "+
				"intended, block the user again: pim-ssh block %[2]s --why \"…\"", newest[user].By, user, newest[user].Why)
		}
	}
	return undone
}

// checkSignedAfterBlocks refuses a signed policy file that gives a blocked user a new key, if the file was signed
// before the user was blocked.
//
// Signatures have no timestamp, so the file's modification time serves as the signing time. A file that was copied
// after the block therefore passes, with only a warning.
func checkSignedAfterBlocks(ctx context.Context, c *cli.Connection, path string, newest statement.Proof) error {
	info, statErr := os.Stat(path)
	next, parseErr := policy.Parse(newest.Payload)
	if statErr != nil || parseErr != nil || next.Revision <= c.Policy().Revision {
		return nil // publishing will report any problem with the file
	}
	for _, b := range warnOfUnblocking(ctx, c, c.Policy(), next) {
		if info.ModTime().Before(b.At.Std()) {
			return broker.Refusef(broker.Conflict, fmt.Sprintf("to apply it anyway: touch %s; pim-ssh policy propose %[1]s", text.ShellWord(path)),
				"%s was signed before %s was blocked, so it was not applied", path, b.Of)
		}
	}
	return nil
}
