package main

import (
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/cmd/pim-ssh/alerts"
	"pim-ssh/cmd/pim-ssh/audit"
	"pim-ssh/cmd/pim-ssh/breakglass"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/cluster"
	"pim-ssh/cmd/pim-ssh/evidence"
	"pim-ssh/cmd/pim-ssh/hosts"
	"pim-ssh/cmd/pim-ssh/login"
	"pim-ssh/cmd/pim-ssh/phone"
	"pim-ssh/cmd/pim-ssh/play"
	"pim-ssh/cmd/pim-ssh/policy"
	"pim-ssh/cmd/pim-ssh/requests"
	"pim-ssh/cmd/pim-ssh/requests/eligibility"
	"pim-ssh/cmd/pim-ssh/ssh"
	"pim-ssh/cmd/pim-ssh/standing"
	"pim-ssh/cmd/pim-ssh/sudo"
	"pim-ssh/cmd/pim-ssh/totp"
	"pim-ssh/cmd/pim-ssh/web"
)

// commands returns every command, grouped by the people who type it.
func commands(env *cli.Env) *cobra.Command {
	env.SignIn = login.OnDemand
	root := &cobra.Command{
		Use:     "pim-ssh",
		Version: versionText(),
		Short:   "ask for a role on Linux hosts, for one window, approved by people's own signatures",
		Long: "Nobody is root by default. Ask for a role with a reason. The right people approve with their own SSH\n" +
			"keys, and for one window ssh and sudo work. Then they stop by themselves.",
		SilenceErrors: true,
		SilenceUsage:  true,
		PersistentPreRun: func(cmd *cobra.Command, args []string) {
			env.OpenTerminal()
			if cmd.Name() == cobra.ShellCompRequestCmd {
				cli.PlainFlagTexts(cmd.Root())
			}
			env.Command, env.Subject = cli.CommandWords(cmd), strings.Join(args[:min(len(args), 1)], "")
		},
	}
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetOut(&env.Results)
	root.SetErr(env.Stderr)
	root.SetFlagErrorFunc(cli.FlagError)
	flags := root.PersistentFlags()
	flags.VarP(cli.OutputFlag{Format: &env.Format}, "output", "o", "how to print results: text or json")
	flags.BoolVarP(&env.Quiet, "quiet", "q", false, "only results, warnings and questions")
	flags.BoolVar(&env.NoInput, "no-input", false, "never ask anything")
	for _, group := range []struct {
		id, title string
		commands  []*cobra.Command
	}{
		{"everybody", "For everybody:", []*cobra.Command{joinCommand(env), login.Command(env), login.LogoutCommand(env),
			whoamiCommand(env), rolesCommand(env),
			ssh.SetupCommand(env), requests.ExplainCommand(env), totp.Command(env), web.Command(env), versionCommand(env)}},
		{"engineers", "For engineers:", []*cobra.Command{requests.Command(env), requests.ConfirmCommand(env), sudo.Command(env),
			requests.StatusCommand(env),
			requests.ExtendCommand(env), requests.WithdrawCommand(env), requests.ReturnCommand(env), renewCommand(env), ssh.Command(env),
			ssh.CertCommand(env), requests.PipelineCommand(env)}},
		{"approvers", "For approvers:", []*cobra.Command{requests.InboxCommand(env, warnStewardsOfBlocks), requests.ShowCommand(env), requests.ApproveCommand(env),
			requests.DenyCommand(env),
			requests.RevokeCommand(env), requests.ReviewCommand(env), eligibility.Command(env), phone.PasskeyCommand(env)}},
		{"operators", "For operators:", []*cobra.Command{breakglass.WithKitWarning(env, hosts.Command(env)),
			cluster.Command(env),
			breakglass.Command(env), keyCommand(env), subjectCommand(env), alerts.Command(env),
			alerts.NotifyCommand(env), phone.Command(env)}},
		{"stewards", "For stewards:", []*cobra.Command{policy.Command(env)}},
		{"auditors", "For auditors:", []*cobra.Command{audit.Command(env), play.Command(env), evidence.Command(env),
			standing.Command(env), audit.ReportCommand(env)}},
		{"ssh", "For ssh itself:", []*cobra.Command{ssh.KnownHostsCommand(env), ssh.MatchCommand(env, requests.Requester(env))}},
	} {
		root.AddGroup(&cobra.Group{ID: group.id, Title: group.title})
		for _, cmd := range group.commands {
			cmd.GroupID = group.id
			root.AddCommand(cmd)
		}
	}
	root.CompletionOptions.DisableNoDescFlag = true
	root.SetHelpCommandGroupID("everybody")
	root.SetCompletionCommandGroupID("everybody")
	return cli.Group(root)
}
