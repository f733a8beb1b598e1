package sso

import (
	"context"
	"slices"
	"strings"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/lib/tokencommand"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Job is a CI job that needs a role.
type Job struct {
	ChainFile string // the signed policy file; may be empty if this account has already joined
	Role      statement.RoleName
	// Machine names the workload identity to log in as. If it is empty, the job uses the identity that is eligible for
	// the role and matches the job's OIDC token.
	Machine      statement.Person
	TokenCommand string // prints the OIDC token; by default, the token comes from GitHub Actions or Forgejo
}

// SignIn logs the CI job in as its workload identity, with an SSH key that is created for the job. It saves the login,
// so that later commands under the same OS account use it too. The returned connection keeps working as this identity,
// even if another job overwrites the saved login.
func (j Job) SignIn(ctx context.Context, env *cli.Env) (*cli.Connection, error) {
	signedPolicy, err := ReadChainFile(j.ChainFile)
	if err != nil {
		return nil, err
	}
	c, err := Connect(ctx, env, signedPolicy, "add --chain FILE")
	if err != nil {
		return nil, err
	}
	return c, j.signIn(ctx, c)
}

func (j Job) signIn(ctx context.Context, c *cli.Connection) error {
	if s := c.SignedIn(); s != nil && !s.Machine && c.Clock() < s.Until {
		return cli.Denied("run the job under a separate account, or first run: pim-ssh account logout",
			"%s is logged in under this account, and the job would replace that SSO session", s.Person)
	}
	machines, err := j.candidates(c.Policy())
	if err != nil {
		return err
	}

	keyFile, err := c.StatePath(JobKeyFile)
	if err != nil {
		return err
	}
	made, saveKey, err := jobKey(ctx, c, keyFile, machines)
	if err != nil {
		return err
	}

	made.Issuer = c.Policy().Machines[machines[0]].Issuer
	if bearer := c.Getenv(actionsBearer); bearer != "" {
		made.Salt = actionsSalt(bearer, made.Key)
	} else if made.Salt, err = NewSalt(c.Random); err != nil {
		return err
	}
	audience := statement.Commitment(c.Chain().Deployment(), made.Key, made.Salt)
	if made.Token, err = j.token(ctx, c, made.Issuer, audience); err != nil {
		return err
	}
	if made.Machine, err = matchWorkload(c, made, machines); err != nil {
		return err
	}

	s, err := c.FinishSignIn(ctx, made)
	if err != nil {
		return err
	}
	c.Term.Info("logged in with %s as workload identity %s, until %s", s.Issuer, s.Person, c.Until(s.Until))
	return saveKey()
}

// jobKey returns the key that an earlier step of this CI job used, or else a new key. Brokers let only the key that
// made a request cancel it, so with a new key the job's last step could not clean up.
func jobKey(ctx context.Context, c *cli.Connection, path string, machines []statement.Person) (_ client.SignIn, save func() error, _ error) {
	if last, isOwn := earlierStep(c); isOwn && slices.Contains(machines, last.Machine) {
		// That step may have been killed after it saved its login, but before it saved the key.
		if _, err := c.Keys("").Find(ctx, last.KeyName, []statement.Key{last.Key}); err == nil {
			return client.SignIn{Key: last.Key, KeyName: last.KeyName}, func() error { return nil }, nil
		}
	}
	return newKey(c, path)
}

// earlierStep returns the login that is saved on this computer. isOwn is true if an earlier step of the current CI job
// is known to have saved it; see actionsSalt.
func earlierStep(c *cli.Connection) (_ client.SignIn, isOwn bool) {
	last, _ := c.LastSignIn()
	return last, last.Salt == actionsSalt(c.Getenv(actionsBearer), last.Key)
}

// candidates returns the workload identities that the job could match. They all use the same identity provider.
func (j Job) candidates(doc *policy.Document) ([]statement.Person, error) {
	machines := lists.SortedKeys(doc.Machines)
	role, known := doc.Roles[j.Role]
	switch {
	case !known:
		return nil, cli.Missing("pim-ssh policy show", "no such role: %s%s", j.Role, cli.DidYouMean(string(j.Role), cli.RoleNames(doc)))
	case slices.Contains(machines, j.Machine):
		return []statement.Person{j.Machine}, nil
	case j.Machine != "":
		return nil, cli.Missing("ask a steward to add it under machines in the policy", "no such workload identity: %s%s", j.Machine,
			cli.DidYouMean(string(j.Machine), text.Strings(machines)))
	}

	askers := role.AskerNames()
	machines = slices.DeleteFunc(machines, func(m statement.Person) bool { return !slices.Contains(askers, policy.Name(m)) })
	if len(machines) == 0 {
		return nil, cli.Denied("ask a steward to add this job under machines in the policy, and to the role's eligible list", "no workload identity is "+
			"eligible for %s", j.Role)
	}
	if slices.ContainsFunc(machines, func(m statement.Person) bool { return doc.Machines[m].Issuer != doc.Machines[machines[0]].Issuer }) {
		return nil, cli.Usage("add --machine NAME", "workload identities from several identity providers are "+
			"eligible for %s: %s", j.Role, cli.List(machines))
	}
	return machines, nil
}

func (j Job) token(ctx context.Context, c *cli.Connection, issuer statement.IssuerName, audience string) (string, error) {
	if j.TokenCommand != "" {
		token, err := tokencommand.Run(ctx, j.TokenCommand, audience)
		if err != nil {
			return "", cli.Invalid("make the command print a token whose audience is $"+tokencommand.AudienceVariable, "%w", err)
		}
		return token, nil
	}
	p, err := newProvider(issuer, c.Policy().Issuers[issuer])
	if err != nil {
		return "", err
	}
	return actionsToken(ctx, c.Getenv, p, audience)
}

// matchWorkload returns the only workload identity that matches the token's claims. The token's signature is verified
// later.
func matchWorkload(c *cli.Connection, s client.SignIn, machines []statement.Person) (statement.Person, error) {
	token, err := idtoken.Parse(s.Token)
	if err != nil {
		return "", cli.Invalid("use a JWT that is signed with RS256 or ES256", "invalid job token: %v", err)
	}

	audience := statement.Commitment(c.Chain().Deployment(), s.Key, s.Salt)
	if got := token.Texts("aud"); !slices.Equal(got, []string{audience}) {
		return "", cli.Denied("make the token command request only the audience $"+tokencommand.AudienceVariable+"; if your CI cannot do "+
			"that, use a key that is listed in the policy",
			"the job's token has the audience %q, so it is not bound to the job's key", Excerpt(cli.List(got)))
	}

	var matched []statement.Person
	var causes []string
	for _, machine := range machines {
		head := statement.Head{Deployment: c.Chain().Deployment(), Person: machine, Created: c.Clock(), SignIn: s.SignIn}
		if _, err := claims.ReadSignIn(c.Policy(), head, s.Key); err != nil {
			causes = append(causes, "not workload identity "+string(machine)+": "+err.Error())
		} else {
			matched = append(matched, machine)
		}
	}

	switch len(matched) {
	case 0:
		return "", cli.Denied("run the job where the policy allows it, or ask a steward to correct machines in the policy", "this job is %s",
			strings.Join(causes, "; "))
	case 1:
		return matched[0], nil
	}
	return "", cli.Usage("add --machine "+string(matched[0]), "this job's claims match several workload identities: %s", cli.List(matched))
}
