package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// joinJSON is what `join -o json` prints.
type joinJSON struct {
	Deployment statement.Hash      `json:"deployment"`
	Policy     statement.PolicyRef `json:"policy"`
	Person     statement.Person    `json:"person"`
}

func joinCommand(env *cli.Env) *cobra.Command {
	var settings cli.Settings
	cmd := &cobra.Command{
		Use:   "join CHAINFILE",
		Short: "pin a deployment from the file a steward handed out",
		Long: "Verifies the policy chain in CHAINFILE from its first revision, pins that deployment for ever, and\n" +
			"finds who you are by the keys in your ssh-agent. It takes nothing from the network: compare the\n" +
			"deployment's id with the one your steward tells you. Join again with a newer file of the same\n" +
			"deployment to follow it.",
		Args: cli.OneArg("CHAINFILE", "ask a steward for the chain file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return join(cmd.Context(), env, args[0], settings)
		},
	}
	cmd.Flags().StringVar((*string)(&settings.Person), "person", "",
		"the `PERSON` you are in the policy (default: whose keys the ssh-agent holds)")
	cmd.Flags().StringVar(&settings.Key, "key", "",
		"the `KEY` that signs for you: a file, or SHA256:… in the ssh-agent (default: any of yours)")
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
	if settings.Person, err = findPerson(ctx, env, c.Policy(), settings); err != nil {
		return err
	}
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
	env.Term.Info("go on with: pim-ssh whoami, and for plain ssh: pim-ssh setup")
	return nil
}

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
		return "", cli.Denied(keys.Hint, "key %s is nobody's in this policy, or is not here", settings.Key)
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
		return "", cli.Denied(keys.Hint, "the ssh-agent holds nobody's key of this policy")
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
