package login

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/invitation"
	"pim-ssh/cmd/pim-ssh/keys"
	"pim-ssh/cmd/pim-ssh/openssh"
	"pim-ssh/cmd/pim-ssh/policyedit"
	"pim-ssh/cmd/pim-ssh/sso"
)

// joinJSON is what login prints with --json if it does not use SSO.
type joinJSON struct {
	Deployment statement.Hash      `json:"deployment"`
	Policy     statement.PolicyRef `json:"policy"`
	Person     statement.Person    `json:"person,omitzero"` // empty before the first SSO login
}

// cutAddress parses an argument of the form HASH@ADDRESS. HASH identifies a policy revision, and ADDRESS is the broker
// to download it from.
func cutAddress(argument string) (line invite.Line, isAddress bool) {
	hash, address, hasAddress := strings.Cut(argument, "@")
	pin, err := statement.ParseHash(hash)
	return invite.Line{Pin: pin, Address: address}, hasAddress && err == nil
}

// readSignedPolicy returns the signed policy file that the argument names, or fetches it.
func (o options) readSignedPolicy(ctx context.Context) (_ []byte, err error) {
	var chain policy.Chain
	switch line, isAddress := cutAddress(o.file); {
	case !isAddress:
		return sso.ReadChainFile(o.file)
	// When the user is recovering access with recovery keys, download all policy revisions instead of stopping at the
	// given hash. That hash identifies the very first revision, whose brokers may no longer exist.
	case len(o.recoveryKeys) > 0:
		chain, err = policyedit.FetchChain(ctx, line.Address, line.Pin)
	default:
		chain, err = api.FetchHistory(ctx, line, func(uint64) {})
	}
	if err != nil {
		return nil, err
	}
	return client.FormatChainFile(chain.Export())
}

// joinByKey connects this computer to a deployment without SSO. The user is identified by an SSH key that the policy
// lists.
func joinByKey(ctx context.Context, env *cli.Env, o options, data []byte) error {
	typed := cli.Settings{Person: o.user, Key: o.key}
	if len(o.recoveryKeys) > 0 {
		return invitation.Recover(ctx, env, data, typed, cli.EditFlags{Yes: o.yes, CustodianKeys: o.recoveryKeys})
	}

	_, isAddress := cutAddress(o.file)
	reporter := env
	// The join function normally tells the user to compare the deployment ID with a steward's. Suppress that for a
	// HASH@ADDRESS argument, because the policy has already been checked against the hash.
	if isAddress {
		reporter = env.OnlyWarnings()
	}
	person, err := join(ctx, reporter, data, typed)
	if err != nil {
		return err
	}
	if isAddress && person != "" && !o.setup {
		return invitation.Welcome(ctx, env, "")
	}

	if person == "" {
		defer env.Term.Info("next, log in with SSO: pim-ssh login. If the policy should list your key, try: %s", keys.Hint)
	}
	if o.setup {
		return openssh.Setup(ctx, env, o.agent)
	}
	if person != "" {
		env.Term.Info("next, run pim-ssh account whoami to check your access, and pim-ssh login --setup to use grants with plain ssh")
	}
	return nil
}

// join joins the deployment of a signed policy file. It returns the user's name, or "" if they still have to log in
// with SSO.
func join(ctx context.Context, env *cli.Env, data []byte, settings cli.Settings) (statement.Person, error) {
	config, err := env.ClientConfig(settings)
	if err != nil {
		return "", err
	}
	c, err := client.Join(config, data)
	if err != nil {
		return "", err
	}

	// Save an absolute path, because later commands may run in another directory.
	if settings.Key != "" && !strings.HasPrefix(settings.Key, "SHA256:") {
		if settings.Key, err = filepath.Abs(settings.Key); err != nil {
			return "", err
		}
	}

	found, err := findSettings(ctx, env, c.Policy(), settings)
	kind := broker.KindOf(err)
	noAgent := kind == broker.Invalid && settings == cli.Settings{} && !errors.Is(err, client.ErrArgument)
	if kind == broker.Denied || kind == broker.Missing || noAgent {
		c, found, err = joinNewer(ctx, env, config, c, settings, err)
	}
	if err != nil {
		return "", err
	}

	person := found.Person
	if s := c.SignedIn(); s != nil && person != "" && (s.Person != person || !s.Listed) {
		// Delete the saved SSO session. Later commands would otherwise use it instead of the key that the user is
		// joining with.
		err = c.ForgetSignIn()
	}
	if err := errors.Join(err, c.Pin(), env.WriteSettings(found)); err != nil {
		return "", err
	}

	person = cmp.Or(person, c.Person())
	deployment := c.Chain().Deployment()
	ref := c.Chain().Ref()
	if env.JSON() {
		return person, env.Term.JSON(joinJSON{Deployment: deployment, Policy: ref, Person: person})
	}
	env.Term.Result("%s", deployment)
	joined := "joined"
	if person != "" {
		joined += " as " + string(person)
	}
	env.Term.Info("%s, policy revision %d; check that the deployment ID above matches the one your steward gave you", joined, ref.Revision)
	return person, nil
}

// maySignIn reports whether a user who has no key in the policy may join anyway, and log in with SSO afterwards.
//
// It returns false if the user gave --user or --key, or has joined before with a key that the policy listed. Such a
// user expects their key to work, so they should get an error instead.
func maySignIn(env *cli.Env, doc *policy.Document, typed cli.Settings) bool {
	before, _ := env.ReadSettings() // empty if the user has not joined yet
	_, listed := doc.People[before.Person]
	return !listed && typed == cli.Settings{} && doc.HasSSO()
}

// joinNewer is the fallback for a signed policy file that does not list the user, perhaps because the file is outdated.
// It fetches newer revisions from the brokers, and verifies that they continue the file, as any later command would.
//
// It succeeds only if the updated policy lists the user, or lets them log in with SSO. For an SSO user, the Person
// field of the returned settings is empty.
func joinNewer(ctx context.Context, env *cli.Env, config client.Config, old *client.Client, settings cli.Settings,
	unlisted error) (*client.Client, cli.Settings, error) {
	known := old.Chain().Ref().Revision
	newer, err := old.NewerChain(ctx)
	if err != nil && maySignIn(env, old.Policy(), settings) {
		// Join with the file as it is. The next command that reaches a broker will fetch any newer revisions.
		return old, settings, nil
	}
	// broker.Invalid means that the user's keys could not be read, for example because no ssh-agent is running. A newer
	// policy file would not help, so return that error without the advice below.
	if err != nil && broker.KindOf(unlisted) == broker.Invalid {
		return nil, settings, unlisted
	}
	if err != nil {
		env.Term.Warn("%s", err)
		return nil, settings, broker.Refusef(broker.KindOf(unlisted), "ask a steward for the current file (from pim-ssh "+
			"policy chain --out chain), or: "+keys.Hint,
			"%v; the file ends at revision %d, and no broker provided a newer one", unlisted, known)
	}

	found, err := findSettings(ctx, env, newer.Current(), settings)
	if err != nil && (errors.Is(err, client.ErrArgument) || !maySignIn(env, newer.Current(), settings)) {
		return nil, settings, err
	}

	data, err := client.FormatChainFile(newer.Export())
	if err != nil {
		return nil, settings, err
	}
	if found.Person != "" {
		env.Term.Info("the file ends at revision %d, which does not list you; fetched and verified revision %d from "+
			"the brokers", known, newer.Ref().Revision)
	}
	c, err := client.Join(config, data)
	return c, found, err
}

// findSettings fills in the user and key that the command line left out. If no key was given and the ssh-agent has
// none, it tries the key that the user last joined with, and then the usual files in ~/.ssh. On error it returns the
// settings unchanged.
func findSettings(ctx context.Context, env *cli.Env, doc *policy.Document, typed cli.Settings) (cli.Settings, error) {
	candidates := []cli.Settings{typed}
	if typed == (cli.Settings{}) {
		saved, _ := env.ReadSettings() // empty if the user has not joined yet
		candidates = append(candidates, saved)
	}
	if typed.Key == "" {
		for _, path := range env.Keys("").UsualFiles() {
			candidates = append(candidates, cli.Settings{Person: typed.Person, Key: path})
		}
	}

	var failed error
	for i, candidate := range candidates {
		// ErrArgument can mean that the ssh-agent has keys of several users. Return that error, rather than guess the
		// user from the key files in ~/.ssh.
		if i > 1 && errors.Is(failed, client.ErrArgument) {
			break
		}
		person, err := findPerson(ctx, env, doc, candidate)
		if err == nil {
			candidate.Person = person
			return candidate, nil
		}
		failed = cmp.Or(failed, err)
	}
	return typed, failed
}

const unlistedHint = keys.Hint + "; if you are a new user, send your public key to a steward"

// findPerson determines which user is joining. If settings names a user, it checks that one of that user's keys in the
// policy is available. If settings names only a key, it returns the key's owner. If settings names neither, exactly one
// user must have a key in the ssh-agent.
func findPerson(ctx context.Context, env *cli.Env, doc *policy.Document,
	settings cli.Settings) (statement.Person, error) {
	finder := env.Keys(settings.Key)
	if settings.Person != "" {
		entry, known := doc.People[settings.Person]
		if settings.Person.FromDirectory() {
			return "", cli.Usage("pim-ssh login CHAINFILE", "%s is an SSO user, who is identified "+
				"by logging in and not by --user",
				settings.Person)
		}
		if !known {
			return "", cli.Missing("ask a steward to add you", "no such user in the policy: %s%s", settings.Person,
				cli.DidYouMean(string(settings.Person), cli.Names(doc.People)))
		}
		_, err := finder.Find(ctx, settings.Key, entry.Keys)
		return settings.Person, err
	}

	if settings.Key != "" {
		for _, person := range cli.Names(doc.People) {
			if _, err := finder.Find(ctx, settings.Key, doc.People[statement.Person(person)].Keys); err == nil {
				return statement.Person(person), nil
			}
		}
		return "", cli.Denied(unlistedHint, "key %s is not listed in the policy, or cannot be read", settings.Key)
	}

	held, err := finder.InAgent()
	if err != nil {
		return "", cli.Invalid("the same command with --key FILE", "the policy lists none of the usual keys in ~/.ssh, and %v", err)
	}
	var found []statement.Person
	for key := range held {
		if person, owned := doc.KeyOwner(key); owned {
			found = lists.AppendNew(found, person)
		}
	}
	slices.Sort(found)

	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return "", cli.Denied(unlistedHint, "the policy lists none of the keys in the ssh-agent")
	}
	return "", cli.Usage("the same command with --user "+string(found[0]),
		"the ssh-agent has keys for several users: %s", cli.List(found))
}
