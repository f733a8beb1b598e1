package main

import (
	"context"
	"errors"
	"flag"
	"os"

	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/enforce"
)

// commandLine returns the commands of pim-hostd, in the order in which an administrator first needs them.
func commandLine() program.CommandLine {
	return program.CommandLine{
		Name: "pim-hostd",
		Description: `pim-hostd is the pim-ssh agent on a managed host. It allows SSH logins and sudo only with a grant,
			and ends those sessions when the grant expires. Most commands require root.

			To set up a host, run the join command that "pim-ssh host add" prints. If something does not work, run doctor.`,
		Version:    version + " " + program.Commit(commit),
		PrintError: printError,
		Commands: []program.Command{joinCommand, checkCommand, observeCommand, enforceCommand, doctorCommand,
			checkConfigCommand, enrolCommand, standingCommand, drilledCommand, resolveForkCommand, releaseCommand, runCommand,
			surfaceCommand, makeAccountCommand},
	}
}

var checkCommand = program.Command{
	Name:  "check",
	Usage: []string{"[--json | -o FORMAT]"},
	Short: "check whether this machine can enforce grants",
	Long: `Check whether this machine can enforce grants, and list what "pim-hostd enforce" would change. This changes
		nothing, and works before the host is enrolled. The exit code is 1 if the machine cannot enforce.`,
	Example: "pim-hostd check\n\n# For scripts and configuration management\npim-hostd check --json",
	Setup: func(flags *flag.FlagSet) program.Action {
		var asJSON bool
		formatFlags(flags, &asJSON)
		return func(ctx context.Context, _ []string) error { return runCheck(ctx, asJSON) }
	},
}

const keyTypeUsage = "the `TYPE` of the host's identity key: ecdsa (the default from policy version 9) or ed25519"

var enrolCommand = program.Command{
	Name: "enrol", Aliases: []string{"enroll"},
	Usage: []string{"TOKENFILE [--key-type TYPE]", "--pool [--renew]"},
	Args:  []string{"[TOKENFILE]"},
	Short: "add this machine to a deployment with a token file",
	Long: `Add this machine to a deployment, using a token that an operator created with "pim-ssh host token". This does
		not change anyone's access. The agent sends the enrolment when it first reaches a broker. The token file contains
		a secret, so delete it afterwards.

		With --pool, the machine creates its own token for the pool that host.yaml names, starts the agent, and begins
		to enforce grants. pim-hostd-pool.timer runs this command.`,
	Example: `pim-hostd enrol db1.token
systemctl enable --now pim-hostd.socket pim-hostd.service

# Renew the token of a pool host now
pim-hostd enrol --pool --renew`,
	Setup: func(flags *flag.FlagSet) program.Action {
		var keyType statement.KeyType
		flags.Var(&keyType, "key-type", keyTypeUsage)
		pool := flags.Bool("pool", false, "enrol in the pool that host.yaml names, and enforce grants")
		renew := flags.Bool("renew", false, "with --pool: renew the token even if it is not due")
		return func(ctx context.Context, args []string) error {
			switch {
			case *pool && len(args) > 0:
				return program.Usagef("--pool cannot be used with a token file")
			case *pool && keyType != "":
				return program.Usagef("--pool cannot be used with --key-type; set key_type under pool in host.yaml")
			case len(args) > 0 && invite.IsJoinCode(args[0]):
				return program.Usagef("enrol takes a token file; for a join code, run: pim-hostd join CODE")
			case *pool:
				return enrolInPool(ctx, *renew)
			case *renew:
				return program.Usagef("--renew requires --pool")
			case len(args) == 0:
				return program.Usagef("enrol requires TOKENFILE or --pool")
			}
			return enrol(args[0], keyType)
		}
	},
}

var observeCommand = program.Command{
	Name:  "observe",
	Short: "log what would be refused, without refusing it",
	Long: `Put this host in observe mode: it refuses nothing, and logs to the journal what it would refuse. The command
		also lists the logins and sudo commands of the last 30 days that would require a grant.

		On a host that enforces grants, this turns enforcement off.`,
	Example: "pim-hostd observe\n\n# Later, see what would have been refused\njournalctl -u pim-hostd | grep 'would refuse'",
	Setup:   withoutArguments(func(ctx context.Context) error { return withLock(ctx, observeHere) }),
}

const yesUsage = "continue even if enforcing could lock everyone out"

var enforceCommand = program.Command{
	Name:  "enforce",
	Usage: []string{"[--stop-services] [--yes]"},
	Short: "require a grant for sudo and for the accounts that roles give",
	Long: `Configure sshd, sudo and PAM so that a grant is required for sudo, and for logins to the accounts that roles
		give on this host. Other accounts log in as before, unless the policy restricts them. The host must be enrolled,
		and the agent must be running. If a check fails the first time, all changes are rolled back.

		Run "pim-hostd check" first to see what will change. To turn enforcement off, run "pim-hostd observe".`,
	Example: "pim-hostd enforce",
	Setup: func(flags *flag.FlagSet) program.Action {
		stop := flags.Bool("stop-services", false, "stop the systemd user services of accounts that require a grant")
		yes := flags.Bool("yes", false, yesUsage)
		forDoctor := flags.Bool(doctorTrialFlag, false, "")
		forCheck := flags.Bool(checkTrialFlag, false, "")
		return func(ctx context.Context, _ []string) error {
			switch {
			case *forDoctor:
				return printTrial(ctx, doctor.CheckTrial)
			case *forCheck:
				return printTrial(ctx, doctor.TryEnforce)
			}
			// If planning fails, skip the confirmation. enforceHere reports that error below.
			if f, err := planHere(config{}); err == nil && !enforce.Enforcing() && os.Getenv(unattendedVariable) == "" {
				if err := confirmRisk(errors.Join(invite.CheckRoles(f.doc, f.host, f.labels), f.checkWayBack(ctx)), nil, !*yes); err != nil {
					return err
				}
			}
			return withLock(ctx, func(ctx context.Context) error { return enforceHere(ctx, *stop) })
		}
	},
}

var doctorCommand = program.Command{
	Name: "doctor", SuggestFor: []string{"status", "health", "diagnose"},
	Usage: []string{"[--json | -o FORMAT]", "--holes [--logins]", "--rest [--no-logins] [--no-package]", "--trial"},
	Short: "find problems on this host and suggest how to fix them",
	Long: `List the problems on this host, each with a suggested fix. doctor checks for ways to bypass grants in the
		configuration of sshd, sudo and PAM. It also checks the agent, the connection to each broker, the policy, the clock
		and the disk. It does not change that configuration.

		The exit code is 1 if it finds a problem that host.yaml does not accept.`,
	Example: "pim-hostd doctor\n\n# Check only whether grants can be bypassed\npim-hostd doctor --holes --json",
	Setup: func(flags *flag.FlagSet) program.Action {
		var o doctorOptions
		o.declare(flags)
		return func(ctx context.Context, _ []string) error { return runDoctor(ctx, o) }
	},
}

var checkConfigCommand = program.Command{
	Name: "check-config", SuggestFor: []string{"validate", "configtest", "config"},
	Usage: []string{"[FILE]"},
	Args:  []string{"[FILE]"},
	Short: "check host.yaml for errors",
	Long: `Check the syntax and the values of ` + configFile + `, or of FILE. This does not require root, reads no other
		file, and changes nothing. The exit code is 1 if the file has an error.

		To check the settings against the policy and this machine, run "pim-hostd doctor".`,
	Example: "pim-hostd check-config\n\n# Check a file before you install it\npim-hostd check-config new-host.yaml",
	Setup: program.NoFlags(func(_ context.Context, args []string) error {
		if len(args) == 0 {
			return checkInstalledConfig(stdout, configFile)
		}
		return checkConfig(stdout, args[0])
	}),
}

var standingCommand = program.Command{
	Name:  "standing",
	Usage: []string{"[--json | -o FORMAT]"},
	Short: "list who has privileges on this host without a grant",
	Long: `List the standing privileges on this host: accounts, keys, sudo rules and files that give privileges without a
		grant. This works before the host is enrolled. "pim-ssh policy draft" turns the JSON output into a first policy.`,
	Example: "pim-hostd standing\n\n# Save the list for pim-ssh policy draft\npim-hostd standing --json > db1.json",
	Setup: func(flags *flag.FlagSet) program.Action {
		var asJSON bool
		formatFlags(flags, &asJSON)
		return func(ctx context.Context, _ []string) error {
			if asJSON {
				return printInventory(ctx)
			}
			return standingHere(ctx)
		}
	},
}

var drilledCommand = program.Command{
	Name:  "drilled",
	Usage: []string{"[FAILURE…]"},
	Args:  []string{"[FAILURE…]"},
	Short: "save the result of a break-glass drill",
	Long: `Save the result of a break-glass drill, which the agent then reports to the brokers. Each FAILURE describes
		something that did not work. Without one, the drill passed. "pim-ssh breakglass drill" runs this command for you.`,
	Example: "# The drill passed\npim-hostd drilled\n\n# The drill failed\npim-hostd drilled \"sudo asked for a password\"",
	Setup:   program.NoFlags(saveDrill),
}

var releaseCommand = program.Command{
	Name: "release", SuggestFor: []string{"uninstall", "undo", "disable"},
	Short: "undo all changes that pim-ssh made to /etc",
	Long: `Undo all changes that observe and enforce made to /etc, so that logins and sudo work as they did before
		pim-ssh. Removing the package runs this command.`,
	Example: "pim-hostd release",
	Setup:   withoutArguments(func(ctx context.Context) error { return withLock(ctx, releaseHere) }),
}

var runCommand = program.Command{
	Name: "run", SuggestFor: []string{"start", "serve"},
	Short: "run the agent (systemd does this)",
	Long: `Run the agent, which answers sshd and sudo and stays connected to a broker. Start it through systemd, not by
		hand. Stopping or restarting the agent does not end any session.`,
	Example: "# Have systemd start pim-hostd run, now and at boot\nsystemctl enable --now pim-hostd.socket pim-hostd.service",
	Setup:   withoutArguments(run),
}

var surfaceCommand = program.Command{
	Name:  "surface",
	Short: "print a snapshot of privileged files (the agent runs this)",
	Long: `Print a JSON snapshot of the files that can give privileges on this host. The agent compares the snapshots from
		before and after a grant to find changes left behind.`,
	Example: "pim-hostd surface > snapshot.json",
	Setup:   withoutArguments(printScan),
}

var makeAccountCommand = program.Command{
	Name:  "make-account",
	Short: "create a user's own account (only the agent runs this)",
	Long: `Create the user's own account for a grant whose role has own_account. The agent runs this command in the unit
		pim-hostd-account, and it does not work by hand.`,
	Example: "# See why pim-hostd make-account failed\njournalctl -u pim-hostd | grep 'account refused'",
	Setup:   withoutArguments(makeAccount),
}

// withoutArguments adapts action for the program.Command.Setup field of a command that takes no flags or arguments.
func withoutArguments(action func(context.Context) error) func(*flag.FlagSet) program.Action {
	return program.NoFlags(func(ctx context.Context, _ []string) error { return action(ctx) })
}

// formatFlags declares --json and -o, which both set asJSON.
func formatFlags(flags *flag.FlagSet, asJSON *bool) {
	flags.BoolVar(asJSON, "json", false, "print JSON; the same as -o json")
	flags.Func("o", "the output `FORMAT`: text (the default) or json", func(format string) error {
		if format != "text" && format != "json" {
			return errors.New("expected text or json")
		}
		*asJSON = format == "json"
		return nil
	})
}
