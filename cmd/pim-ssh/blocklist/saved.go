package blocklist

import (
	"cmp"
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
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Blocks is a list of blocked keys and SSO identities.
type Blocks struct {
	Keys     []broker.BlockedKey  `json:"keys"`
	Subjects []api.BlockedSubject `json:"subjects"`
}

func (b Blocks) hasKey(key statement.Key) bool {
	return slices.ContainsFunc(b.Keys, func(one broker.BlockedKey) bool { return one.Key == key })
}

// hasSubject compares names only for workload identities, whose blocks have no subject.
func (b Blocks) hasSubject(s api.BlockedSubject) bool {
	return slices.ContainsFunc(b.Subjects, func(one api.BlockedSubject) bool {
		return one.Issuer == s.Issuer && one.Subject == s.Subject && (s.Subject != "" || one.Of == s.Of)
	})
}

func (b Blocks) without(other Blocks) Blocks {
	return Blocks{lists.Drop(b.Keys, func(one broker.BlockedKey) bool { return other.hasKey(one.Key) }),
		lists.Drop(b.Subjects, other.hasSubject)}
}

func (b Blocks) with(other Blocks) Blocks {
	return Blocks{slices.Concat(b.Keys, other.Keys), slices.Concat(b.Subjects, other.Subjects)}
}

// Commands returns the `pim-ssh block` command for each block.
func (b Blocks) Commands() (commands []string) {
	for _, one := range b.Keys {
		commands = append(commands, blockCommand(one.Key.Fingerprint(), "--why", fmt.Sprintf("%s: %s", one.Of, one.Why)))
	}
	for _, one := range b.Subjects {
		if one.Subject == "" {
			commands = append(commands, blockCommand(string(one.Of), "--why", one.Why))
		} else {
			commands = append(commands, blockCommand(string(one.Of), "--subject", one.Subject, "--why", one.Why))
		}
	}
	return commands
}

func blockCommand(args ...string) string {
	command := "pim-ssh block"
	for _, arg := range args {
		command += " " + text.ShellWord(arg)
	}
	return command
}

// Repeat signs the blocks again. It refuses the caller's own keys, because the brokers supplied the list.
func (b Blocks) Repeat(ctx context.Context, c *cli.Connection) (err error) {
	defer Save(ctx, c)
	for _, one := range b.Keys {
		if c.Policy().HoldsKey(c.Person(), one.Key) {
			err = errors.Join(err, cli.Denied("pim-ssh block --list", "%s is your own key, so it was not blocked", one.Key.Fingerprint()))
		} else {
			err = errors.Join(err, sendKeyBlocks(ctx, c, one.Of, []statement.Key{one.Key}, one.Why))
		}
	}
	for _, one := range b.Subjects {
		_, failed := sendSubjectBlock(ctx, c, statement.SubjectBlock{Of: one.Of, Issuer: one.Issuer, Subject: one.Subject, Why: one.Why})
		err = errors.Join(err, failed)
	}
	return err
}

// savedBlocks is a local copy of the blocks, as last fetched from the brokers.
type savedBlocks struct {
	Blocks `json:",embed"`
	Epoch  uint64 `json:"epoch"`
	Lost   Blocks `json:"lost_blocks"` // the blocks of earlier epochs that have not been repeated
	// Releases 0.6.0 and 0.7.0 saved each lost block as a command, under its key, ISSUER:SUBJECT or workload identity.
	LostCommands map[string]string `json:"lost,omitempty"`

	path string
}

func load(env *cli.Env) (saved savedBlocks) {
	saved.path, _ = env.StatePath("blocks") // cannot fail: the caller has already read the policy from there
	data, err := os.ReadFile(saved.path)
	if err == nil {
		err = json.Unmarshal(data, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		env.Term.Warn("cannot tell which blocks a restore loses, because %s is unreadable: %s", saved.path, err)
	}
	return saved
}

func (s savedBlocks) write(env *cli.Env) {
	data, _ := json.Marshal(s) // cannot fail: all of it was decoded from JSON
	if err := cli.WriteFile(s.path, data, 0o600); err != nil {
		env.Term.Warn("cannot save the list of blocks, so a restore from this computer would not name them: %s", err)
	}
}

// Save stores the current blocks on this computer for a later restore, and warns about blocks that a restore has lost.
// If the brokers do not answer, it keeps the previous list.
func Save(ctx context.Context, c *cli.Connection) {
	if !c.SeesEverything() {
		return
	}
	lost, _ := Lost(ctx, c)
	saved := load(c.Env)
	commands := append(lost.Commands(), slices.Sorted(maps.Values(saved.LostCommands))...)
	for _, command := range commands {
		c.Term.Warn("a restore may have lost this block: %s", command)
	}
	if len(commands) > 0 {
		c.Term.Warn("repeat the blocks that you still need, or run pim-ssh cluster restore --finish; to forget the others, delete %s", saved.path)
	}
}

// Lost stores the current blocks on this computer, and returns those that it knew before a restore and the brokers lack.
func Lost(ctx context.Context, c *cli.Connection) (Blocks, error) {
	keys, keysErr := BlockedKeys(ctx, c)
	subjects, subjectsErr := c.Read(ctx, (*api.Client).BlockedSubjects)
	// Find out the brokers' epoch, a number that changes with each restore from backup. The response to a host search
	// includes it; the hosts themselves are not needed.
	search, searchErr := c.Read(ctx, func(brokers *api.Client, ctx context.Context) (api.HostMatches, error) {
		return brokers.SearchHosts(ctx, api.HostSearch{Filter: api.HostsNamed()})
	})
	if err := cmp.Or(keysErr, subjectsErr, searchErr); err != nil {
		return Blocks{}, err
	}

	saved := load(c.Env)
	if saved.Epoch != search.Position.Epoch {
		saved.Lost = saved.Lost.with(saved.Blocks)
	}
	saved.Blocks = Blocks{keys, subjects}
	saved.Epoch = search.Position.Epoch
	saved.Lost = saved.Lost.without(saved.Blocks)
	for _, b := range keys {
		delete(saved.LostCommands, string(b.Key))
	}
	for _, b := range subjects {
		delete(saved.LostCommands, string(b.Of))
		delete(saved.LostCommands, string(b.Issuer)+":"+b.Subject)
	}
	saved.write(c.Env)
	return saved.Lost, nil
}

// LostByRestore returns the blocks that this computer knows, and that restoring the backup would lose. It forgets a block
// that is older than the backup's end and not in the backup, because that block was lifted.
func LostByRestore(env *cli.Env, backup *fsm.State, end statement.Time) Blocks {
	kept := Blocks{Keys: backup.BlockedKeys()}
	for _, b := range backup.BlockedSubjects() {
		kept.Subjects = append(kept.Subjects, api.BlockedSubject(b))
	}

	saved := load(env)
	saved.Keys = lists.Drop(saved.Keys, func(b broker.BlockedKey) bool { return b.At < end && !kept.hasKey(b.Key) })
	saved.Subjects = lists.Drop(saved.Subjects, func(b api.BlockedSubject) bool { return b.At < end && !kept.hasSubject(b) })
	saved.write(env)
	return saved.Lost.with(saved.Blocks).without(kept)
}
