package cluster

import (
	"os"
	"path/filepath"
	"strconv"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Brokers do not know of backups, so each account notes the time of its own last one for pim-ssh doctor.

func lastBackupFile(c *cli.Connection) (string, error) {
	state, err := c.StateDir()
	return filepath.Join(state, "last-backup"), err
}

// noteBackup only warns if it fails, because the backup itself is complete.
func noteBackup(c *cli.Connection) {
	path, err := lastBackupFile(c)
	if err == nil {
		err = cli.WriteFile(path, strconv.AppendInt(nil, int64(c.Clock()), 10), 0o600)
	}
	if err != nil {
		c.Term.Warn("cannot save the time of this backup for pim-ssh doctor: %v", err)
	}
}

// LastBackup returns when this account last completed a backup, or 0 if that is not known.
func LastBackup(c *cli.Connection) statement.Time {
	path, err := lastBackupFile(c)
	if err != nil {
		return 0
	}
	data, _ := os.ReadFile(path) // what cannot be read does not parse
	if seconds, err := strconv.ParseInt(string(data), 10, 64); err == nil {
		return statement.Time(seconds)
	}
	return 0
}
