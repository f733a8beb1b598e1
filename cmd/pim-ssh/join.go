package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
	"pim-ssh/cmd/pim-ssh/ssh"
)

// joinJSON is what `join -o json` prints.
type joinJSON struct {
	Deployment statement.Hash      `json:"deployment"`
	Policy     statement.PolicyRef `json:"policy"`
	Person     statement.Person    `json:"person"`
}

func joinCommand(env *cli.Env) *cobra.Command {
	var settings cli.Settings
	var setup bool
	cmd := &cobra.Command{
		Use:   "join CHAINFILE",
		Short: "pin a deployment from the file a steward handed out",
		Long: "Verifies the policy chain in CHAINFILE from its first revision, pins that deployment for ever, and\n" +
			"finds who you are by the keys in your ssh-agent. Compare the deployment's id with the one your steward\n" +
			"tells you. Only if the file does not list you, it asks the brokers for newer revisions. Join again with\n" +
			"a newer file of the same deployment to follow it.",
		Args: cli.OneArg("CHAINFILE", "ask a steward for the chain file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := join(cmd.Context(), env, args[0], settings); err != nil {
				return err
			}
			if setup {
				return ssh.Setup(cmd.Context(), env, false)
			}
			env.Term.Info("go on with: pim-ssh whoami, and for plain ssh: pim-ssh setup")
			return nil
		},
	}
	cmd.Flags().StringVar((*string)(&settings.Person), "person", "",
		"the `PERSON` you are in the policy (default: whose keys the ssh-agent holds)")
	cmd.Flags().StringVar(&settings.Key, "key", "",
		"the `KEY` that signs for you: a file, or SHA256:… in the ssh-agent (default: any of yours)")
	cmd.Flags().BoolVar(&setup, "setup", false, "then do what pim-ssh setup does")
	return cmd
}

func join(ctx context.Context, env *cli.Env, file string, settings cli.Settings) error {
	data, err := os.ReadFile(file)
	if err != nil {
		return cli.Invalid("ask a steward for the chain file", "chain file: %v", err)
	}
	config, err := env.ClientConfig(settings)
	if err != nil {
		return err
	}
	c, err := client.Join(config, data)
	if err != nil {
		return err
	}
	// a path must hold wherever later commands are typed
	if settings.Key != "" && !strings.HasPrefix(settings.Key, "SHA256:") {
		if settings.Key, err = filepath.Abs(settings.Key); err != nil {
			return err
		}
	}
	person, err := findPerson(ctx, env, c.Policy(), settings)
	if kind := broker.KindOf(err); kind == broker.Denied || kind == broker.Missing {
		c, person, err = joinNewer(ctx, env, config, c, settings, err)
	}
	if err != nil {
		return err
	}
	settings.Person = person
	if err := errors.Join(c.Pin(), env.WriteSettings(settings)); err != nil {
		return err
	}
	deployment, ref := c.Chain().Deployment(), c.Chain().Ref()
	if env.JSON() {
		return env.Term.JSON(joinJSON{Deployment: deployment, Policy: ref, Person: settings.Person})
	}
	env.Term.Result("%s", deployment)
	env.Term.Info("joined as %s, policy revision %d; compare the deployment's id above with your steward's",
		settings.Person, ref.Revision)
	return nil
}

// joinNewer joins with the revisions that the brokers have after a chain file which does not list the person. They are
// verified from the file on, as any later command would. Nothing is pinned unless they list the person.
func joinNewer(ctx context.Context, env *cli.Env, config client.Config, old *client.Client, settings cli.Settings,
	unlisted error) (*client.Client, statement.Person, error) {
	known := old.Chain().Ref().Revision
	newer, err := old.NewerChain(ctx)
	if err != nil {
		env.Term.Warn("%s", err)
		return nil, "", broker.Refusef(broker.KindOf(unlisted), "ask a steward for the present file, which this writes: pim-ssh policy chain -o chain. Or: "+keys.Hint,
			"%v; the file ends with revision %d, and no broker showed a newer one", unlisted, known)
	}
	person, err := findPerson(ctx, env, newer.Current(), settings)
	if err != nil {
		return nil, "", err
	}
	data, err := client.FormatChainFile(newer.Proofs())
	if err != nil {
		return nil, "", err
	}
	env.Term.Info("the file ends with revision %d, which does not list you; the brokers have revision %d, which follows from it", known, newer.Ref().Revision)
	c, err := client.Join(config, data)
	return c, person, err
}

const unlistedHint = keys.Hint + "; if you are new, give a steward your public key"

// findPerson finds who joins: the person that was named, who must hold the key, or the only one whose key is here.
func findPerson(ctx context.Context, env *cli.Env, doc *policy.Document,
	settings cli.Settings) (statement.Person, error) {
	finder := env.Keys(settings.Key)
	if settings.Person != "" {
		entry, known := doc.People[settings.Person]
		if !known {
			return "", cli.Missing("ask a steward to add you", "the policy lists no %s%s", settings.Person,
				cli.DidYouMean(string(settings.Person), peopleOf(doc)))
		}
		_, err := finder.Find(ctx, settings.Key, entry.Keys)
		return settings.Person, err
	}
	if settings.Key != "" {
		for _, person := range peopleOf(doc) {
			if _, err := finder.Find(ctx, settings.Key, doc.People[statement.Person(person)].Keys); err == nil {
				return statement.Person(person), nil
			}
		}
		return "", cli.Denied(unlistedHint, "the policy does not list key %s, or it cannot be read", settings.Key)
	}
	held, err := finder.InAgent()
	if err != nil {
		return "", cli.Invalid("pim-ssh join CHAINFILE --person YOU --key FILE", "%v", err)
	}
	var found []statement.Person
	for key := range held {
		if person, owned := doc.KeyOwner(key); owned && !slices.Contains(found, person) {
			found = append(found, person)
		}
	}
	slices.Sort(found)
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return "", cli.Denied(unlistedHint, "the policy lists none of the keys in the ssh-agent")
	}
	return "", cli.Usage("pim-ssh join CHAINFILE --person "+string(found[0]),
		"the ssh-agent holds keys of several people: %s", cli.List(found))
}

func peopleOf(doc *policy.Document) []string {
	names := make([]string, 0, len(doc.People))
	for name := range doc.People {
		names = append(names, string(name))
	}
	slices.Sort(names)
	return names
}
