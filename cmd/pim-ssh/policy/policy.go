package policy

import (
	"errors"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Command is pim-ssh policy.
func Command(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "policy", Short: "write, sign and publish who may what"}
	cmd.AddCommand(initCommand(env), checkCommand(env), diffCommand(env), testCommand(env), signCommand(env),
		proposeCommand(env), renewCommand(env), approveCommand(env), declineCommand(env), withdrawCommand(env),
		chainCommand(env), applyCommand(env), showCommand(env), logCommand(env), personCommand(env), draftCommand(env), pruneCommand(env))
	return cli.Group(cmd)
}

func initCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "init [FILE]",
		Short: "write a policy.yaml to start from",
		Long: "Writes a small policy with every part explained, to FILE or to stdout. Fill in keys, then: pim-ssh\n" +
			"policy check",
		Args: cli.AtMostOneArg("FILE", "pim-ssh policy init policy.yaml"),
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				env.Term.Bytes([]byte(template))
				return nil
			}
			return writeTemplate(env, args[0])
		},
	}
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
	env.Term.Info("fill in people and keys, append what pim-brokerd init prints on each broker, then: pim-ssh policy sign %s --first -o chain", path)
	return nil
}

// template has no valid keys, so that nobody signs it by accident.
const template = `# Who may what. Every key is known to pim-ssh, and an unknown one is an error. Nothing is open by default:
# "any" and "none" have to be written out.
# A steward begins a deployment with: pim-ssh policy sign policy.yaml --first; and changes it with: pim-ssh policy propose
version: 1
expires: 90d                 # from signing; past it nothing new starts, so in time: pim-ssh policy renew

people:                      # keys as in ~/.ssh/id_ed25519.pub; account defaults to the name
  alice: {keys: ["ssh-ed25519 …"]}
  bob:   {keys: ["ssh-ed25519 …"]}
  carol: {keys: ["ssh-ed25519 …"]}
  dave:  {keys: ["ssh-ed25519 …"]}

groups:
  engineers: [alice]
  approvers: [bob, carol]

stewards:  {threshold: 1, people: [dave]}     # how many distinct people must sign a revision
operators: [dave]                             # may enrol hosts and revoke
auditors:  [carol]                            # may read everything

# Sign-in: roles can then name groups of the company's directory, such as "corp:dba". See policy.yaml(5).
# issuers:
#   corp: {url: "https://id.corp.example", keys: "https://id.corp.example/jwks", client: pim-ssh, groups: groups}

# Brokers: add to the end of this file the two lines that pim-brokerd init prints, for each broker.

# The way into hosts when nothing else works: any two of three keys that nobody works with.
# pim-ssh breakglass keygen c1 makes one.
# breakglass:
#   needed: 2
#   custodians: {c1: "ssh-ed25519 …", c2: "ssh-ed25519 …", c3: "ssh-ed25519 …"}

roles:
  db-admin:
    hosts: {labels: {tier: db}}               # or {names: [db1]}, or any
    accounts: [postgres]                      # ssh logins
    sudo:
      - {as: root, commands: ["/usr/bin/systemctl restart postgresql"]}
      - {as: postgres, commands: [ALL]}
    eligible: [engineers]                     # who may ask
    approvals: {count: 1, from: [approvers]}  # or a list of those, all needed; or none: a security key's touch then opens it
    longest: 4h
    default: 1h
    pending: 24h                              # an unanswered request lives this long
    offline: {grace: 15m}                     # how long a cut-off host goes on starting: strict, grace or window
    # second factors, dated eligibility, tickets, budgets, hours and more: policy.yaml(5), and the tiers in its example
`

func readFile(path string) (policyfile.File, error) {
	text, err := readText(path)
	if err != nil {
		return policyfile.File{}, err
	}
	return policyfile.Parse(path, text)
}

// readText reads a policy.yaml. For one that is not there it names the command that writes one to start from.
func readText(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, cli.Invalid("pim-ssh policy init "+path+", for a new policy", "there is no file %s", path)
	}
	if err != nil {
		return nil, cli.Invalid("", "%v", err)
	}
	return text, nil
}
