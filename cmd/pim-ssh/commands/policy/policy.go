package policy

import (
	"errors"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"pim-ssh/cmd/pim-ssh/cli"
)

// Command is pim-ssh policy.
func Command(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "policy", Short: "edit, check and publish the access policy",
		Long: "The policy says who may request which role, and who must approve. You write it as policy.yaml. A\n" +
			"change takes effect once enough stewards, the users who sign the policy, have signed it.",
		Example: "  pim-ssh policy edit\n\n  # Publish a file from git\n  pim-ssh policy propose policy.yaml"}
	cmd.AddCommand(editCommand(env), initCommand(env), checkCommand(env), diffCommand(env), testCommand(env), signCommand(env),
		proposeCommand(env), renewCommand(env), approveCommand(env), declineCommand(env),
		chainCommand(env), showCommand(env), logCommand(env), draftCommand(env),
		stopCommand(env), statusCommand(env), requireMFACommand(env), addAdminRolesCommand(env))
	return cli.Group(cmd)
}

func initCommand(env *cli.Env) *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use:   "init [FILE]",
		Short: "create a starter policy.yaml",
		Long: "Writes a small, commented policy to FILE or to stdout. Fill in the keys, then check the file with\n" +
			"`pim-ssh policy check`.",
		Example: "  pim-ssh policy init policy.yaml",
		Args:    cli.AtMostOneArg("FILE", "pim-ssh policy init policy.yaml"),
		RunE: func(_ *cobra.Command, args []string) error {
			switch {
			case len(args) == 1 && path != "":
				return cli.Usage("pim-ssh policy init "+path, "FILE and --out cannot be used together")
			case len(args) == 1:
				return writeTemplate(env, args[0])
			case path != "":
				return writeTemplate(env, path)
			}
			env.Term.Bytes([]byte(template))
			return nil
		},
	}
	cmd.Flags().StringVar(&path, "out", "", "write the policy to `FILE`, which must not exist yet")
	return cmd
}

func writeTemplate(env *cli.Env, path string) error {
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return cli.Usage("pim-ssh policy check "+path, "%s already exists", path)
	}
	if err != nil {
		return err
	}

	_, err = out.WriteString(template)
	if err = errors.Join(err, out.Close()); err != nil {
		return err
	}

	env.Term.Result("%s", path)
	env.Term.Info("fill in the users and their keys, add the line that pim-brokerd init prints on each broker, then "+
		"run: pim-ssh policy sign %s --first --out chain", path)
	return nil
}

// template is the policy.yaml that policy init writes. It has no valid keys, so that nobody signs it by accident.
const template = `# The pim-ssh access policy: who may request which role, and who must approve. See policy.yaml(5).
# Nothing is allowed by default, and an unknown or misspelt key is an error.
#
#   Check this file:          pim-ssh policy check policy.yaml
#   Start a new deployment:   pim-ssh policy sign policy.yaml --first
#   Publish a later change:   pim-ssh policy propose policy.yaml

version: 1                   # the format of this file; always 1
expires: 90d                 # counted from signing; run "pim-ssh policy renew" before then, or new access stops

# Users and their SSH public keys, such as the line in ~/.ssh/id_ed25519.pub.
# A user's own account on hosts has the same name, unless you set "account".
people:
  alice: {keys: ["ssh-ed25519 …"]}
  bob:   {keys: ["ssh-ed25519 …"]}
  carol: {keys: ["ssh-ed25519 …"]}
  dave:  {keys: ["ssh-ed25519 …"]}

groups:
  engineers: [alice]
  approvers: [bob, carol]

stewards:  {threshold: 1, people: [dave]}     # stewards sign the policy; threshold is how many must sign a change
operators: [dave]                             # operators enrol hosts and revoke grants
auditors:  [carol]                            # auditors can read the whole audit log

# SSO: with an identity provider, roles can refer to its groups, such as "corp:dba".
# issuers:
#   corp: {url: "https://id.corp.example", keys: "https://id.corp.example/jwks", client: pim-ssh, groups: groups}

# Brokers: run "pim-brokerd init" on each broker, and list the printed lines here, under a single brokers: key.

# Break-glass: any two of three offline keys can log in to a host when nothing else works.
# Create each key with "pim-ssh breakglass keygen NAME".
# breakglass:
#   needed: 2
#   custodians: {c1: "ssh-ed25519 …", c2: "ssh-ed25519 …", c3: "ssh-ed25519 …"}

roles:
  db-admin:
    hosts: {labels: {tier: db}}               # or {names: [db1]}, or any
    accounts: [postgres]                      # the accounts that the user can log in to with ssh
    sudo:
      - {as: root, commands: ["/usr/bin/systemctl restart postgresql"]}
      - {as: postgres, commands: [ALL]}
    eligible: [engineers]                     # who may request this role
    approvals: {count: 1, from: [approvers]}  # or a list, all required; or none, which requires a security key instead
    longest: 4h                               # the maximum duration of a grant
    default: 1h                               # the duration if the request does not give one
    pending: 24h                              # an unanswered request expires after this time
    offline: {grace: 15m}                     # how long a host accepts new sessions without a broker; or strict, or window
    # For MFA, temporary eligibility, tickets, budgets, working hours and more, see policy.yaml(5).
`
