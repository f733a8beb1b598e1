package block

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// savedBlocks is what was blocked when this computer last asked. A restore has no broker to ask, so it reads this.
type savedBlocks struct {
	Keys     []broker.BlockedKey  `json:"keys"`
	Subjects []api.BlockedSubject `json:"subjects"`
}

const savedFile = "blocks"

// save notes what is blocked now, for Missing. If brokers do not answer, the earlier list stays.
func save(ctx context.Context, c *cli.Connection) {
	if !c.SeesEverything() {
		return
	}
	keys, keysErr := Keys(ctx, c)
	subjects, subjectsErr := cli.Read(ctx, c, (*api.Client).BlockedSubjects)
	data, encodeErr := json.Marshal(savedBlocks{keys, subjects})
	dir, dirErr := c.StateDir()
	if errors.Join(keysErr, subjectsErr, encodeErr, dirErr) != nil {
		return
	}
	if err := cli.WriteFile(filepath.Join(dir, savedFile), data, 0o600); err != nil {
		c.Term.Warn("cannot save the list of blocks, so a restore from this computer would not name them: %s", err)
	}
}

// Missing returns a command for each block that this computer knows of, and that came after the end of a backup.
func Missing(env *cli.Env, backup *fsm.State, end statement.Time) (commands []string) {
	dir, _ := env.StateDir() // the caller has read the policy from it
	var saved savedBlocks
	data, err := os.ReadFile(filepath.Join(dir, savedFile))
	if err == nil {
		err = json.Unmarshal(data, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		env.Term.Warn("cannot tell which blocks the backup lacks: %s", err)
	}
	for _, b := range saved.Keys {
		if b.At >= end && backup.CheckNotBlocked(b.Key) == nil {
			commands = append(commands, blockCommand(b.Key.Fingerprint(), "--why", fmt.Sprintf("%s: %s", b.Of, b.Why)))
		}
	}
	kept := backup.BlockedSubjects()
	for _, b := range saved.Subjects {
		switch {
		case b.At < end || slices.Contains(kept, fsm.BlockedSubject(b)):
		case b.Subject == "":
			commands = append(commands, blockCommand(string(b.Of), "--why", b.Why))
		default:
			commands = append(commands, blockCommand(string(b.Of), "--subject", b.Subject, "--why", b.Why))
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
