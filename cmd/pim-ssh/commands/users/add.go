package users

import (
	"github.com/spf13/cobra"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/invitation"
)

func addCommand(env *cli.Env) *cobra.Command {
	var o invitation.AddOptions
	var hosts []string
	var until string
	add := &cobra.Command{
		Use:   "add NAME",
		Short: "add a user or an admin, or give one more roles or keys",
		Long: "Prints a command for the new user to run, and waits for the key that it sends. It then edits\n" +
			"policy.yaml, shows the change and asks you to sign it. You must be a steward.\n\n" +
			"Its join code is a secret: whoever uses it first is added. It expires after 24 hours.\n" +
			"To continue with the same join code, run this command again without --new-code or --new-computer.\n\n" +
			"For a user who is already in the policy, it only adds the rights that you name, or the key of a\n" +
			"new computer with --new-computer or --lost. With --keys, no invitation is needed.",
		Example: "  pim-ssh user add bob\n" +
			"  pim-ssh user add carol --role db-admin\n" +
			"  pim-ssh user add hana --group engineers --subject corp=6f1c2a9e\n\n" +
			"  # Add a contractor for one host and two weeks\n" +
			"  pim-ssh user add ivan --keys ivan.pub --role db-admin --host db1 --until 14d\n\n" +
			"  # Set up the daily backup\n" +
			"  pim-ssh user add pim-ssh-backup\n\n" +
			"  # Add a second admin, by the keys that she has on GitHub\n" +
			"  curl -fsS https://github.com/erin.keys | pim-ssh user add erin --admin --keys -\n\n" +
			"  # Replace the keys of a lost laptop\n" +
			"  pim-ssh user add alice --lost",
		Args:              cli.OneArg("NAME", "pim-ssh user add bob"),
		ValidArgsFunction: cli.CompleteFirst(env, cli.Users),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(hosts) > 0 {
				o.Limits.Hosts = selectHosts(hosts)
			}
			if o.Limits.Until, err = env.ParseTime(until, cli.End); err != nil {
				return err
			}
			if until != "" && o.Limits.Until <= env.Clock() {
				return cli.Usage("write it like 14d", "--until %s is in the past", until)
			}
			o.HasRoles = cmd.Flags().Changed("role") || cmd.Flags().Changed("group")
			o.HasKeys = cmd.Flags().Changed("keys")
			return invitation.AddUser(cmd.Context(), env, args[0], o)
		},
	}

	flags := add.Flags()
	flags.StringSliceVar(&o.Roles, "role", nil, "make the user eligible for this `ROLE` (default: the policy's only role, if it needs approval)")
	flags.StringSliceVar(&hosts, "host", nil, "limit the roles to this `HOST`")
	flags.StringVar(&until, "until", "", "end the roles after this `DATE` in UTC, such as 2027-03-31 or 14d")
	flags.StringSliceVar(&o.Groups, "group", nil, "add the user to this `GROUP`, which is created unless its name looks like a typo")
	flags.StringVar(&o.Keys, "keys", "", "add the public keys in `FILE`, or with - in standard input, instead of inviting the user")
	flags.StringVar(&o.Passkey, "passkey", "", "add the `PASSKEY` that pim-ssh account passkey add printed")
	flags.BoolVar(&o.Admin, "admin", false, "give the user all your own duties, groups and roles, except those limited to dates or hosts")
	flags.StringArrayVar(&o.Subjects, "subject", nil, "the user's identity at an identity provider, as `ISSUER=SUBJECT` or ISSUER=none")
	flags.BoolVar(&o.Steward, "steward", false, "make the user only a steward, and an operator unless that is a role")
	flags.StringVar(&o.Account, "account", "", "the user's own `ACCOUNT` on hosts (default: NAME)")
	flags.BoolVar(&o.SecurityKey, "security-key", false, "require a security key with a PIN, even if the policy does not")
	flags.BoolVar(&o.NewCode, "new-code", false, "cancel the earlier join code and print a new one")
	flags.BoolVar(&o.NewCode, "new-computer", false, "invite an existing user again, to add the key of another computer")
	flags.BoolVar(&o.Lost, "lost", false, "block the user's keys and passkeys, and replace them with a new computer's key")
	flags.BoolVar(&o.NoWait, "no-wait", false, "print the join code and exit; run the command again to continue")
	o.Edit.Add(add)
	return add
}

func selectHosts(typed []string) *policy.Selector {
	var hosts policy.Selector
	for _, name := range lists.SortedSet(typed) {
		hosts.Names = append(hosts.Names, statement.HostName(name)) // the policy's parser validates the name
	}
	return &hosts
}
