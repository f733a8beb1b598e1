package main

import (
	"cmp"
	"context"
	"errors"
	"maps"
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
	Person     statement.Person    `json:"person,omitzero"` // none before the first sign-in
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
			"a newer file of the same deployment to follow it. If the policy lists no key of yours and has an issuer,\n" +
			"go on with pim-ssh login.",
		Args: cli.OneArg("CHAINFILE", "ask a steward for the chain file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			person, err := join(cmd.Context(), env, args[0], settings)
			if err != nil {
				return err
			}
			if person == "" {
				defer env.Term.Info("go on with: pim-ssh login; but if the policy lists you: %s", keys.Hint)
			}
			if setup {
				return ssh.Setup(cmd.Context(), env, false)
			}
			if person != "" {
				env.Term.Info("go on with: pim-ssh whoami, and for plain ssh: pim-ssh setup")
			}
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

// join returns who has joined; "" if they have yet to sign in.
func join(ctx context.Context, env *cli.Env, file string, settings cli.Settings) (statement.Person, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return "", cli.Invalid("ask a steward for the chain file", "chain file: %v", err)
	}
	config, err := env.ClientConfig(settings)
	if err != nil {
		return "", err
	}
	c, err := client.Join(config, data)
	if err != nil {
		return "", err
	}
	// a path must hold wherever later commands are typed
	if settings.Key != "" && !strings.HasPrefix(settings.Key, "SHA256:") {
		if settings.Key, err = filepath.Abs(settings.Key); err != nil {
			return "", err
		}
	}
	person, err := findPerson(ctx, env, c.Policy(), settings)
	kind := broker.KindOf(err)
	noAgent := kind == broker.Invalid && settings == cli.Settings{} && !errors.Is(err, client.ErrArgument)
	if kind == broker.Denied || kind == broker.Missing || noAgent {
		c, person, err = joinNewer(ctx, env, config, c, settings, err)
	}
	if err != nil {
		return "", err
	}
	settings.Person = person
	if s := c.SignedIn(); s != nil && person != "" && (s.Person != person || !s.Listed) {
		err = c.ForgetSignIn() // it would hide the listed key
	}
	if err := errors.Join(err, c.Pin(), env.WriteSettings(settings)); err != nil {
		return "", err
	}
	person = cmp.Or(person, c.Person())
	deployment, ref := c.Chain().Deployment(), c.Chain().Ref()
	if env.JSON() {
		return person, env.Term.JSON(joinJSON{Deployment: deployment, Policy: ref, Person: person})
	}
	env.Term.Result("%s", deployment)
	joined := "joined"
	if person != "" {
		joined += " as " + string(person)
	}
	env.Term.Info("%s, policy revision %d; compare the deployment's id above with your steward's", joined, ref.Revision)
	return person, nil
}

// maySignIn reports whether somebody whose key the policy does not list joins in order to sign in. Somebody who names a
// person or a key, or has joined as a listed person before, is told that their key is missing instead.
func maySignIn(env *cli.Env, doc *policy.Document, typed cli.Settings) bool {
	before, _ := env.ReadSettings() // there are none at first
	_, listed := doc.People[before.Person]
	forPeople := func(issuer policy.Issuer) bool { return issuer.Client != "" }
	return !listed && typed == cli.Settings{} && slices.ContainsFunc(slices.Collect(maps.Values(doc.Issuers)), forPeople)
}

// joinNewer joins with the revisions that the brokers have after a chain file which does not list the person. They are
// verified from the file on, as any later command would. Nothing is pinned unless they list the person, or let them
// sign in: then it returns no person.
func joinNewer(ctx context.Context, env *cli.Env, config client.Config, old *client.Client, settings cli.Settings,
	unlisted error) (*client.Client, statement.Person, error) {
	known := old.Chain().Ref().Revision
	newer, err := old.NewerChain(ctx)
	if err != nil && maySignIn(env, old.Policy(), settings) {
		return old, "", nil // the next command that reaches a broker follows them
	}
	if err != nil && broker.KindOf(unlisted) == broker.Invalid { // no newer file would help
		return nil, "", unlisted
	}
	if err != nil {
		env.Term.Warn("%s", err)
		return nil, "", broker.Refusef(broker.KindOf(unlisted), "ask a steward for the present file, which this writes: pim-ssh policy chain -o chain. Or: "+keys.Hint,
			"%v; the file ends with revision %d, and no broker showed a newer one", unlisted, known)
	}
	person, err := findPerson(ctx, env, newer.Current(), settings)
	if err != nil && (errors.Is(err, client.ErrArgument) || !maySignIn(env, newer.Current(), settings)) {
		return nil, "", err
	}
	data, err := client.FormatChainFile(newer.Proofs())
	if err != nil {
		return nil, "", err
	}
	if person != "" {
		env.Term.Info("the file ends with revision %d, which does not list you; the brokers have revision %d, which follows from it", known, newer.Ref().Revision)
	}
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
		if settings.Person.FromDirectory() {
			return "", cli.Usage("pim-ssh join CHAINFILE, then pim-ssh login", "%s is a person of a directory: the sign-in says who you are",
				settings.Person)
		}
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
