package blocklist

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// savedBlocks is a local copy of the blocked keys and SSO identities, as last fetched from the brokers. pim-ssh cluster
// restore uses it to find the blocks that a backup lacks, because no broker is running then.
type savedBlocks struct {
	Keys     []broker.BlockedKey  `json:"keys"`
	Subjects []api.BlockedSubject `json:"subjects"`
	Epoch    *uint64              `json:"epoch"` // nil if release 0.5.0 saved the list

	// Lost holds the blocks that a restore from backup has undone. It maps each key or SSO identity to the command that
	// blocks it again.
	Lost map[string]string `json:"lost"`
}

const savedFile = "blocks"

// Save stores the current blocks on this computer for a later restore, and warns about blocks that a restore has lost.
// If the brokers do not answer, it keeps the previous list.
func Save(ctx context.Context, c *cli.Connection) {
	brokers, err := c.API(ctx)
	if err != nil || !c.SeesEverything() {
		return
	}
	keys, keysErr := brokers.BlockedKeys(ctx)
	subjects, subjectsErr := brokers.BlockedSubjects(ctx)
	// Find out the brokers' epoch, a number that changes with each restore from backup. The response to a host search
	// includes it; the hosts themselves are not needed.
	search, searchErr := brokers.SearchHosts(ctx, api.HostSearch{Filter: api.HostsNamed()})
	if errors.Join(keysErr, subjectsErr, searchErr) != nil {
		return
	}

	before, path := load(c.Env)
	now := savedBlocks{keys, subjects, &search.Position.Epoch, map[string]string{}}
	maps.Copy(now.Lost, before.Lost)
	if before.Epoch != nil && *now.Epoch != *before.Epoch {
		maps.Copy(now.Lost, before.commands())
	}
	for blocked := range now.commands() {
		delete(now.Lost, blocked)
	}

	for _, command := range slices.Sorted(maps.Values(now.Lost)) {
		c.Term.Warn("a restore may have lost this block: %s", command)
	}
	if len(now.Lost) > 0 {
		c.Term.Warn("repeat the blocks that you still need; to forget the others, delete %s", path)
	}

	data, _ := json.Marshal(now) // cannot fail: all of it was decoded from JSON
	if err := cli.WriteFile(path, data, 0o600); err != nil {
		c.Term.Warn("cannot save the list of blocks, so a restore from this computer would not name them: %s", err)
	}
}

func load(env *cli.Env) (saved savedBlocks, path string) {
	path, _ = env.StatePath(savedFile) // cannot fail: the caller has already read the policy from there
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		env.Term.Warn("cannot tell which blocks a restore loses, because %s is unreadable: %s", path, err)
	}
	return saved, path
}

// LostByRestore returns a `pim-ssh block` command for each block that restoring the backup would lose. It knows only the
// blocks that are saved on this computer.
func LostByRestore(env *cli.Env, backup *fsm.State, end statement.Time) []string {
	saved, _ := load(env)
	saved.Keys = slices.DeleteFunc(saved.Keys, func(b broker.BlockedKey) bool {
		return b.At < end || backup.CheckNotBlocked(b.Key) != nil
	})
	kept := backup.BlockedSubjects()
	saved.Subjects = slices.DeleteFunc(saved.Subjects, func(b api.BlockedSubject) bool {
		return b.At < end || slices.Contains(kept, fsm.BlockedSubject(b))
	})
	return slices.Sorted(maps.Values(saved.commands()))
}

// commands maps each blocked key or identity to the command that blocks it again.
func (s savedBlocks) commands() map[string]string {
	commands := map[string]string{}
	for _, b := range s.Keys {
		commands[string(b.Key)] = blockCommand(b.Key.Fingerprint(), "--why", fmt.Sprintf("%s: %s", b.Of, b.Why))
	}
	for _, b := range s.Subjects {
		if b.Subject == "" {
			commands[string(b.Of)] = blockCommand(string(b.Of), "--why", b.Why)
		} else {
			commands[string(b.Issuer)+":"+b.Subject] = blockCommand(string(b.Of), "--subject", b.Subject, "--why", b.Why)
		}
	}
	return commands
}

func blockCommand(args ...string) string {
	command := "pim-ssh block"
	for _, arg := range args {
		command += " " + cli.ShellWord(arg)
	}
	return command
}
