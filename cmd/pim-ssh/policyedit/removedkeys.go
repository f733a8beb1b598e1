package policyedit

import (
	"context"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
)

// RemovedKey is a user's key that the next revision no longer lists for anyone.
type RemovedKey struct {
	key statement.Key
	of  statement.Person
}

// RemovedKeys returns the keys that one revision lists and the other no longer does. It leaves out the keys of
// blockers.
func RemovedKeys(before, after *policy.Document) (removed []RemovedKey) {
	stays := map[statement.Key]bool{}
	for _, entry := range after.People {
		for _, key := range entry.Keys {
			stays[key] = true
		}
	}

	for _, person := range lists.SortedKeys(before.People) {
		if before.Blocker(person) {
			continue // Skip a "blocker", such as an HR system, whose key can only block users. It has no account on any host.
		}
		for _, key := range before.People[person].Keys {
			if !stays[key] {
				removed = append(removed, RemovedKey{key, person})
			}
		}
	}
	return removed
}

// WarnOfRemovedKeys warns that keys removed from a user who stays may still work through authorized_keys, and explains
// how to block them. c is nil if no broker can be contacted.
func WarnOfRemovedKeys(ctx context.Context, env *cli.Env, c *cli.Connection, before, after *policy.Document) {
	removed := RemovedKeys(before, after)
	if len(removed) == 0 {
		return
	}

	uses, blocked, unknown := readKeyUses(ctx, c)
	for _, r := range removed {
		isBlocked := slices.ContainsFunc(blocked, func(b broker.BlockedKey) bool { return b.Key == r.key })
		if _, stays := after.People[r.of]; !stays {
			isBlocked = true // when the revision is published
		} else if isBlocked {
			env.Term.Info("key %s of %s is blocked, so enforcing hosts refuse it", r.key.Fingerprint(), r.of)
		} else if only := after.ListedKeysOnly; only != nil && only.Hosts.Any && !slices.Contains(only.Except, before.People[r.of].Account) {
			env.Term.Warn("key %s of %s is removed from the policy, but still works for any shared account that "+
				"lists it in authorized_keys", r.key.Fingerprint(), r.of)
		} else {
			env.Term.Warn("key %s of %s is removed from the policy, but still works for %s and any other account "+
				"that lists it in authorized_keys", r.key.Fingerprint(), r.of, before.People[r.of].Account)
		}
		uses.Print(env, r.key, isBlocked)
		if !isBlocked {
			env.Term.Warn("  to refuse it on every enforcing host: pim-ssh block %s --why \"…\"",
				r.key.Fingerprint())
		}
	}

	uses.PrintGaps(env)
	if unknown != "" {
		env.Term.Warn("  cannot read which keys the hosts report (%s): pim-ssh audit standing", unknown)
	}
}

// connection returns the connection if a broker has answered, and otherwise nil.
func (j joined) connection() *cli.Connection {
	if !j.online {
		return nil
	}
	return j.c
}

// readKeyUses returns the SSH keys that hosts report finding in authorized_keys files, and the keys that are blocked.
// If the hosts' reports cannot be read, the string result holds the reason.
func readKeyUses(ctx context.Context, c *cli.Connection) (hostview.KeyUses, []broker.BlockedKey, string) {
	if c == nil {
		return hostview.KeyUses{}, nil, "no broker was contacted"
	}
	brokers, err := c.API(ctx)
	if err != nil {
		return hostview.KeyUses{}, nil, err.Error()
	}
	uses, err := hostview.ReadKeyUses(ctx, c)
	if err != nil {
		return hostview.KeyUses{}, nil, err.Error()
	}
	// On error, assume that no key is blocked.
	blocked, _ := brokers.BlockedKeys(ctx)
	return uses, blocked, ""
}
