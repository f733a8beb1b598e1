package auditlog

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/cmd/pim-ssh/cli"
)

// AddDirFlag adds --dir to cmd, whose RunE must already be set. If cmd fails with a hint that suggests another audit
// command, the same --dir is added to that suggestion, so that it reads the same copy of the audit log.
func AddDirFlag(cmd *cobra.Command, dir *string) {
	cmd.Flags().StringVar(dir, "dir", "", "read a copy of a broker's audit log in this `DIRECTORY` instead of contacting brokers")
	carryIntoHints(cmd, "--dir", dir)
}

// AddArchiveFlag adds --archive to cmd, whose RunE must already be set. The flag is also added to the commands that
// error hints suggest, so that they read the same archive.
func AddArchiveFlag(cmd *cobra.Command, env *cli.Env) {
	cmd.Flags().StringVar(&env.Archive, "archive", "", "the archive's `LOCATION`, a directory or s3://BUCKET/PREFIX "+
		"(default: from the policy)")
	carryIntoHints(cmd, "--archive", &env.Archive)
}

func carryIntoHints(cmd *cobra.Command, flag string, value *string) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := run(cmd, args)
		if refused := new(broker.Error); errors.As(err, &refused) {
			refused.Hint = AddFlagToHint(refused.Hint, flag, *value)
		}
		return err
	}
}

// readsLog matches the commands that hints suggest for reading the audit log.
var readsLog = text.LazyRegexp(`pim-ssh audit (verify|grants|list|show|archive)\b`)

// AddFlagToHint adds a flag to the audit commands that an error's hint suggests. For example, "pim-ssh audit verify" becomes
// "pim-ssh audit verify --dir copy". The hint is unchanged if value is empty, or if it already has that flag and value.
func AddFlagToHint(hint, flag, value string) string {
	if value == "" || strings.Contains(hint, " "+flag+" "+value) {
		return hint
	}
	return readsLog().ReplaceAllStringFunc(hint, func(command string) string {
		return command + " " + flag + " " + text.CommandLine([]string{value})
	})
}
