package main

import (
	"context"
	"errors"
	"flag"

	"pim-ssh/cmd/internal/program"
)

// commandLine lists the commands and their help. Flags are declared next to each command's code.
func commandLine() program.CommandLine {
	return program.CommandLine{
		Name: "pim-brokerd", Version: version + " " + program.Commit(commit), PrintError: printError,
		Description: `pim-brokerd is the pim-ssh server, called a broker. Brokers collect requests and approvals,
			issue SSH certificates and keep the audit log. To set one up, run setup.`,
		Commands: []program.Command{{
			Name: "setup", Setup: setupCommand, SuggestFor: []string{"install"},
			Usage: []string{"--address HOST:PORT [--name NAME] [--ca-type TYPE] [--policy-version N]",
				"--address HOST:PORT [--json] [--yes] [--no-start] [--config FILE] [--dir DIR]"},
			Short: "create this broker's keys, start it, and print the next command",
			Long: `Create this broker's keys and broker.yaml, and start the service. The broker then waits for its first
				policy. The command prints a line for pim-ssh init, which creates a new deployment, or for pim-ssh cluster add,
				which adds the broker to an existing one.

				The line is a secret. It works once, and expires after a day. Running the command again replaces it.`,
			Example: "sudo pim-brokerd setup --address b1.corp.example:7443",
		}, {
			Name: "init", Setup: initCommand,
			Usage: []string{"--name NAME --address HOST:PORT [--dir DIR] [--ca-type TYPE] [--policy-version N]"},
			Short: "create this broker's keys and print its entry for policy.yaml",
			Long: `Create this broker's identity, CA and log keys, and print the lines to add to policy.yaml. Existing
				keys are kept, so you can run the command again to print the same lines.`,
			Example: "sudo pim-brokerd init --name b1 --address b1.corp.example:7443",
		}, {
			Name: "bootstrap", Setup: bootstrapCommand, Args: []string{"CHAINFILE"},
			Usage: []string{"CHAINFILE [--start | --dir DIR]"},
			Short: "set up this broker as part of a new cluster",
			Long: `Set up this broker as part of a new cluster. CHAINFILE is the signed policy file, which must list the
				keys that init printed. Run the command with the same file on every broker that the policy lists. To add
				a broker to an existing cluster, use join instead.`,
			Example: "sudo pim-brokerd bootstrap acme.chain --start",
		}, {
			Name: "join", Setup: joinCommand, Args: []string{"CHAINFILE"}, SuggestFor: []string{"add"},
			Usage: []string{"CHAINFILE [--start | --dir DIR]"},
			Short: "prepare this broker to join an existing cluster",
			Long: `Prepare this broker to join an existing cluster, and print the pim-ssh cluster add command that an
				operator must then run. CHAINFILE is a signed policy file that lists this broker's keys.`,
			Example: "sudo pim-brokerd join acme.chain --start",
		}, {
			Name: "run", Setup: runCommand, SuggestFor: []string{"serve", "server", "start"},
			Usage: []string{"[--config FILE]"},
			Short: "run the broker; systemd starts this command",
			Long: `Run the broker in the foreground until it receives SIGTERM or SIGINT. Normally systemd runs this
				command as pim-brokerd.service.`,
			Example: "sudo pim-brokerd run --config /etc/pim-ssh/broker.yaml",
		}, {
			Name: "check-config", Setup: program.NoFlags(checkConfig), Args: []string{"[FILE]"},
			SuggestFor: []string{"validate", "config", "configtest"},
			Usage:      []string{"[FILE]"},
			Short:      "check broker.yaml for mistakes",
			Long: `Check FILE (default: ` + configFile + `), and print each mistake with its line. The command also
				reads the keys and certificates that the file names. It does not change or contact anything. The exit
				status is 1 if there are mistakes.

				Destinations that use systemd credentials are checked completely only if CREDENTIALS_DIRECTORY names a
				directory with those credentials. Names of roles and identity providers are not compared with the policy.`,
			Example: "sudo pim-brokerd check-config\npim-brokerd check-config new-broker.yaml",
		}, {
			Name: "add-notify", Setup: addNotifyCommand, Args: []string{"NAME", "URL"}, SuggestFor: []string{"notify"},
			Usage: []string{"NAME URL [--quiet] [--mention USER=ID,…]"},
			Short: "send notifications to chat, email or a pager",
			Long: `Add a destination for requests, outcomes and alerts to ` + configFile + `, and restart the broker if
				it is running. The URL is saved as a systemd credential; give - to read it from standard input. Run the
				command on every broker, one at a time. A new PagerDuty or Opsgenie destination gets only critical alerts.`,
			Example: "sudo pim-brokerd add-notify approvers - <slack.url",
		}, {
			Name: "export", Setup: exportCommand, Args: []string{"FILE"}, SuggestFor: []string{"backup"},
			Usage: []string{"FILE --to KEY [--config FILE]"},
			Short: "write an encrypted backup from the data of a stopped broker",
			Long: `Verify the audit log on this broker's disk and write it to FILE as an encrypted backup, for
				pim-ssh cluster restore. Stop the broker first. Use this command when the cluster is lost; while it is
				running, use pim-ssh cluster backup instead.`,
			Example: `sudo pim-brokerd export /root/b1.backup --to "$(cat backup.pub)"`,
		}, {
			Name: "quarantine", Setup: quarantineCommand, SuggestFor: []string{"reset"},
			Usage: []string{"[--dir DIR]"},
			Short: "move this broker's data aside, without deleting anything",
			Long: `Move this broker's raft log, events and snapshots into a subdirectory, so that the broker can join
				again or be restored. Its keys stay in place and nothing is deleted. Stop the broker first.`,
			Example: "sudo systemctl stop pim-brokerd\nsudo pim-brokerd quarantine",
		}, {
			Name: "restore", Setup: restoreCommand, Args: []string{"FILE"},
			Usage: []string{"FILE [--dir DIR] [--archive DIR]"},
			Short: "restore this broker from the file that pim-ssh cluster restore wrote",
			Long: `Verify the FILE that an operator signed with pim-ssh cluster restore, and create this broker's data
				from it. Run the command with the same file on every broker that the policy lists. If this broker still
				has old data, run quarantine first.`,
			Example: "sudo pim-brokerd quarantine\nsudo pim-brokerd restore /root/restore\nsudo systemctl start pim-brokerd",
		}, {
			Name: "dev", Setup: devCommand, SuggestFor: []string{"try", "demo"},
			Usage: []string{"[--dir DIR] [--listen HOST:PORT] [--tour]"},
			Short: "start a trial with one broker and sample users, roles and hosts",
			Long: `Start a trial deployment with one broker and sample users, roles and hosts, and print commands to
				try. It does not require root, and keeps all of its files in one directory. The hosts are simulated, so
				you cannot log in to them. Press Ctrl-C to stop it.`,
			Example: "pim-brokerd dev\n\n# Keep the data between runs\npim-brokerd dev --dir /tmp/pim-trial",
		}, {
			Name: "preflight", Setup: preflightCommand, Hidden: true, Usage: []string{"[--dir DIR]"},
			Long: "Check this broker's data. The run command starts this check in a separate process.",
		}},
	}
}

// commandsOn returns the commands for the given operating system. On systems other than Linux, all commands fail except
// dev, preflight and check-config. A production broker needs Linux to reserve disk space, and to notice quickly that a
// host has disconnected.
func commandsOn(system string) program.CommandLine {
	line := commandLine()
	if system == "linux" {
		return line
	}

	for i, command := range line.Commands {
		if command.Name == "dev" || command.Name == "preflight" || command.Name == "check-config" {
			continue
		}
		line.Commands[i].Setup = func(flags *flag.FlagSet) program.Action {
			command.Setup(flags) // declares the flags
			return requireLinux
		}
	}
	return line
}

func requireLinux(context.Context, []string) error {
	return errors.New("a broker requires Linux; run this command on a Linux server, or start a trial here with: pim-brokerd dev")
}

func dirFlag(flags *flag.FlagSet) *string {
	return flags.String("dir", brokerDir, "the `DIR` with this broker's keys and data")
}

func configFlag(flags *flag.FlagSet) *string {
	return flags.String("config", "", "read the settings from `FILE` (default: "+configFile+", if it exists)")
}

func startFlag(flags *flag.FlagSet) *bool {
	return flags.Bool("start", false, "also enable and start pim-brokerd.service")
}
