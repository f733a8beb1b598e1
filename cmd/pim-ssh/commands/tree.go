package commands

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/commands/alerts"
	"pim-ssh/cmd/pim-ssh/commands/audit"
	"pim-ssh/cmd/pim-ssh/commands/audit/evidence"
	"pim-ssh/cmd/pim-ssh/commands/audit/play"
	"pim-ssh/cmd/pim-ssh/commands/audit/report"
	"pim-ssh/cmd/pim-ssh/commands/audit/standing"
	"pim-ssh/cmd/pim-ssh/commands/block"
	"pim-ssh/cmd/pim-ssh/commands/breakglass"
	"pim-ssh/cmd/pim-ssh/commands/cluster"
	"pim-ssh/cmd/pim-ssh/commands/doctor"
	"pim-ssh/cmd/pim-ssh/commands/eligibility"
	"pim-ssh/cmd/pim-ssh/commands/firstrun"
	"pim-ssh/cmd/pim-ssh/commands/hosts"
	"pim-ssh/cmd/pim-ssh/commands/login"
	"pim-ssh/cmd/pim-ssh/commands/mobile"
	"pim-ssh/cmd/pim-ssh/commands/policy"
	"pim-ssh/cmd/pim-ssh/commands/requests"
	"pim-ssh/cmd/pim-ssh/commands/ssh"
	"pim-ssh/cmd/pim-ssh/commands/sudo"
	"pim-ssh/cmd/pim-ssh/commands/totp"
	"pim-ssh/cmd/pim-ssh/commands/users"
	"pim-ssh/cmd/pim-ssh/commands/web"
)

// topHelp is the help of pim-ssh itself. It must fit one screen, and name exactly the commands that are not hidden.
const topHelp = `Just-in-time SSH and sudo access: request a role, get approval, and it expires.

  pim-ssh request db-admin@db1 --for 1h --why "INC-42 replica lag"
  ssh postgres@db1

Everyday commands:
  roles, request   see the roles that you are eligible for, and request one
  run, sudo        request one command: over ssh, or with sudo on a host
  status, show     see your requests and grants, or one of them in full
  extend, cancel   ask for more time, or end your own request or grant
  inbox, confirm   see what is waiting for you; confirm your own sudo request
  approve, deny    answer a request
  explain, doctor  find out why something was refused, or what the setup lacks
  login, web       connect this computer and set up ssh; use your browser

More commands:
  init, account    create a deployment; see who you are, and set up MFA
  access           list who has access now; CI jobs, eligibility and reviews
  revoke, block    end someone's grant, or lock out a key or user (also unblock)
  host, cluster    manage hosts, and the cluster of brokers
  policy, user     edit, check and publish the access policy; manage users
  audit, alerts    search and verify the audit log and recordings; handle alerts
  breakglass       get into a host when nothing else works
Run "pim-ssh COMMAND --help" for examples and flags. Add --json for JSON output.`

// onlyInReference are the subcommands that help leaves out. They are meant for scripts, provisioning tools and services.
var onlyInReference = []string{"host token", "policy diff", "policy draft", "policy init", "web mobile"}

// sshHooks returns the commands that ssh runs before each connection.
func sshHooks(env *cli.Env) []*cobra.Command {
	return []*cobra.Command{hidden(ssh.KnownHostsCommand(env)), hidden(ssh.MatchCommand(env))}
}

// commandsFor returns a command tree that can run args. For an ssh hook it builds only that command, so that ssh does
// not wait for the whole tree to be built.
func commandsFor(env *cli.Env, args []string) *cobra.Command {
	for _, hook := range sshHooks(env) {
		if len(args) > 0 && args[0] == hook.Name() {
			root := rootCommand(env)
			// Ignore the PIM_SSH_PROFILE variable here. Each profile has its own hook in ssh's configuration, and the
			// hook without a --profile flag belongs to the default profile.
			if env.Profile != "" {
				env.Profile = cli.DefaultProfile
			}
			root.AddCommand(hook)
			cli.Finish(root, env)
			return root
		}
	}
	return Tree(env)
}

// Tree returns the tree of all commands.
func Tree(env *cli.Env) *cobra.Command {
	root := rootCommand(env)
	inbox := requests.InboxCommand(env)
	status := requests.StatusCommand(env)
	roles := requests.RolesCommand(env)
	policies := policy.Command(env)
	policies.AddCommand(login.AddSSOCommand(env), users.PruneCommand(env))
	for _, lists := range []*cobra.Command{inbox, status, roles} {
		lists.SuggestFor = append(lists.SuggestFor, "list", "ls")
	}

	root.AddCommand(roles, requests.Command(env), requests.RunCommand(env), status, requests.ShowCommand(env),
		requests.ExtendCommand(env), requests.CancelCommand(env), sudo.Command(env), requests.ConfirmCommand(env),
		inbox, requests.ApproveCommand(env), requests.DenyCommand(env), requests.ExplainCommand(env), login.Command(env))
	root.AddCommand(requests.RevokeCommand(env), block.Command(env), block.UnblockCommand(env), hosts.Command(env),
		cluster.Command(env), policies, breakglass.Command(env), firstrun.Command(env), doctor.Command(env))

	auditing := audit.Command(env)
	auditing.AddCommand(play.Command(env), evidence.Command(env), standing.Command(env), report.Command(env))
	browser := web.Command(env)
	browser.AddCommand(mobile.Command(env))
	root.AddCommand(accountCommand(env), accessCommand(env), users.Command(env), auditing, alerts.Command(env), browser,
		hidden(versionCommand(env)))
	root.AddCommand(sshHooks(env)...)

	for _, words := range onlyInReference {
		cmd, _, _ := root.Find(strings.Fields(words)) // a test checks that each of these commands exists
		cmd.Hidden = true
	}
	cli.Finish(root, env)
	return root
}

func rootCommand(env *cli.Env) *cobra.Command {
	env.SignIn = login.OnDemand
	root := &cobra.Command{
		Use:               "pim-ssh",
		Version:           versionText(env),
		Long:              topHelp,
		SilenceErrors:     true,
		SilenceUsage:      true,
		CompletionOptions: cobra.CompletionOptions{DisableNoDescFlag: true, HiddenDefaultCmd: true},
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			env.OpenTerminal()
			if cmd.Name() == cobra.ShellCompRequestCmd {
				cli.PlainFlagTexts(cmd.Root())
			}
			env.Command = cli.CommandWords(cmd)
			env.Subject = strings.Join(args[:min(len(args), 1)], "")
			return cmp.Or(cli.CheckValues(cmd, args), env.CheckProfile(), cli.CheckOut(cmd))
		},
	}

	root.SetVersionTemplate("{{.Version}}\n")
	root.SetOut(&env.Results)
	root.SetErr(env.Stderr)

	flags := root.PersistentFlags()
	cli.FormatFlags(flags, env)
	cli.ProfileFlag(root, env)
	flags.BoolVarP(&env.Quiet, "quiet", "q", false, "print only results, warnings and prompts")
	flags.BoolVar(&env.Verbose, "verbose", false, "show details, such as the fingerprints of keys")
	flags.BoolVar(&env.NoInput, "no-input", false, "never prompt")
	flags.StringVar(&env.SigningKey, "key", "", "the `KEY` to sign with: a file, or SHA256:… in the ssh-agent")
	flags.BoolP("yes", "y", false, "") // lets commands that never prompt accept --yes too
	flags.Lookup("yes").Hidden = true
	return cli.Group(root)
}

func accountCommand(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "account",
		Short: "see who you are, log out, and set up MFA",
		Example: `  pim-ssh account totp enrol
  pim-ssh account whoami`,
	}
	cmd.AddCommand(users.WhoamiCommand(env), login.LogoutCommand(env), totp.Command(env), mobile.PasskeyCommand(env))
	return cli.Group(cmd)
}

func accessCommand(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "access",
		Short: "list who has access; certificates, CI jobs, eligibility, reviews",
		Example: `  pim-ssh access list --host db1
  pim-ssh access ssh postgres@db1`,
	}
	cmd.AddCommand(requests.AccessListCommand(env), ssh.Command(env), ssh.CertCommand(env), requests.PipelineCommand(env),
		requests.RenewCommand(env), requests.ReviewCommand(env), eligibility.Command(env))
	return cli.Group(cmd)
}

func hidden(cmd *cobra.Command) *cobra.Command {
	cmd.Hidden = true
	return cmd
}
