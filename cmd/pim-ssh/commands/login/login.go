package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/invitation"
	"pim-ssh/cmd/pim-ssh/openssh"
	"pim-ssh/cmd/pim-ssh/sso"
)

type options struct {
	browsing
	issuer              statement.IssuerName // if empty, chooseIssuer picks the identity provider
	file, key           string
	fresh, check, setup bool

	user                      statement.Person
	recoveryKeys              []string
	noSSO, agent, remove, yes bool
}

// Command is pim-ssh login.
func Command(env *cli.Env) *cobra.Command {
	var o options
	var invited invitation.AcceptOptions
	var timeout string
	cmd := &cobra.Command{
		Use:   "login [CODE | HASH@ADDRESS | [ISSUER] [CHAINFILE]]",
		Short: "connect this computer by invitation, key or SSO, and set up ssh",
		Long: "With a join code from pim-ssh user add (or - to read it from standard input), sends your public\n" +
			"key to the user who invited you, waits until it is in the policy, and configures ssh. If you have no\n" +
			"suitable key, it creates one. If you interrupt it, run it again to continue.\n\n" +
			"If the policy already lists your key, give the HASH@ADDRESS that pim-ssh user add --keys printed, or\n" +
			"CHAINFILE. If your company also has SSO, add --no-sso to CHAINFILE.\n\n" +
			"Otherwise, opens your browser at the identity provider (OIDC) that the policy specifies. After you\n" +
			"log in, the resulting SSO token is bound to one of your SSH keys: a key that the policy lists for\n" +
			"you, or else one that this command creates. If your browser is on another computer, open the\n" +
			"printed URL there, and paste the URL that it ends at.\n\n" +
			"The first time, pass CHAINFILE, the signed policy file. You get it from a steward, one of the\n" +
			"users who sign the policy. If the policy has several identity providers, name one as ISSUER.\n\n" +
			"With --check, the command tests the SSO configuration, reports any problems and prints your\n" +
			"subject (your ID at the identity provider). It saves nothing, and also accepts an unsigned\n" +
			"policy.yaml as the file.",
		Example: "  # Accept an invitation\n" +
			"  pim-ssh login pim1.user.b1:7443.…\n\n" +
			"  # Log in with SSO for the first time, and configure ssh\n" +
			"  pim-ssh login chain --setup\n\n" +
			"  # Log in again when your SSO session has expired\n" +
			"  pim-ssh login\n\n" +
			"  # Test the SSO settings of a policy before it is signed\n" +
			"  pim-ssh login --check policy.yaml",
		Args: func(cmd *cobra.Command, args []string) error {
			if hasJoinCode(args) { // an email client may have wrapped the join code into several words
				return nil
			}
			return cli.AtMostTwoArgs("argument", "pim-ssh login --help")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if hasJoinCode(args) {
				invited.Key = o.key
				invited.Yes = o.yes
				return acceptJoinCode(cmd, env, args, timeout, invited)
			}
			if invited.SecurityKey {
				return cli.Usage("pim-ssh login --key FILE", "--security-key only applies to a join code")
			}
			if err := o.read(env, args, timeout); err != nil {
				return err
			}
			return o.run(cmd.Context(), env)
		},
	}

	flags := cmd.Flags()
	flags.BoolVar(&o.check, "check", false, "test the SSO configuration and report problems, without saving anything")
	flags.BoolVar(&o.fresh, "fresh", false, "authenticate again, even if your browser is already logged in")
	flags.StringVar((*string)(&o.user), "user", "", "your `USER` name in the policy (default: the owner of your keys)")
	flags.StringVar(&o.key, "key", "", "use `KEY`: a file, or the SHA256:… fingerprint of a key in the ssh-agent")
	flags.BoolVar(&o.setup, "setup", false, "also configure ssh to use your grants")
	flags.BoolVar(&o.agent, "agent", false, "with --setup, keep adding certificates to the ssh-agent")
	flags.BoolVar(&o.remove, "remove", false, "only undo --setup")
	flags.BoolVar(&o.noSSO, "no-sso", false, "use a key that the policy lists, without SSO")
	flags.StringArrayVar(&o.recoveryKeys, "recovery-key", nil, "replace a steward's lost keys, with the custodian's key in `FILE`; can be repeated")
	flags.BoolVar(&invited.SecurityKey, "security-key", false, "with CODE, use a security key with a PIN")
	flags.BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation, or for a new key's passphrase")
	flags.BoolVar(&o.noBrowser, "no-browser", false, "print the URL without opening a browser")
	flags.IntVar(&o.port, "port", 0, "listen for the browser's redirect on this `PORT` of 127.0.0.1 (default: 7480, "+
		"7481 or 7482)")
	flags.StringVar(&timeout, "timeout", "", "stop waiting after `DURATION` (default: 5m for the browser, 1h with CODE)")
	return cmd
}

// run implements every form of login except login with a join code.
func (o options) run(ctx context.Context, env *cli.Env) error {
	switch {
	case o.check:
		return check(ctx, env, o)
	case o.remove:
		return openssh.RemoveSetup(env)
	}

	signedPolicy, err := o.readSignedPolicy(ctx)
	if err != nil {
		return err
	}
	_, isAddress := cutAddress(o.file)
	switch {
	case !isAddress && o.needsSSO(ctx, env, signedPolicy):
		return login(ctx, env, o, signedPolicy)
	case o.file != "":
		return joinByKey(ctx, env, o, signedPolicy)
	case o.key != "": // this computer changes its key
		c, err := env.Offline()
		if err == nil {
			_ = c.Update(ctx) // this may fail if the old key is gone; joinByKey then tries with the new one
			signedPolicy, err = client.FormatChainFile(c.Chain().Export())
		}
		if err != nil {
			return err
		}
		return joinByKey(ctx, env, o, signedPolicy)
	case o.setup:
		return openssh.Setup(ctx, env, o.agent)
	}
	return cli.Usage("pim-ssh login --help", "without SSO, login needs HASH@ADDRESS, CHAINFILE, --key or --setup")
}

// needsSSO reports whether to log in with SSO rather than with an SSH key alone. Flags such as --no-sso and --fresh
// take precedence. If the command line leaves the choice open, it returns true unless an SSO login is bound to fail,
// for example because the policy has no identity provider.
func (o options) needsSSO(ctx context.Context, env *cli.Env, signedPolicy []byte) bool {
	if o.noSSO || o.user != "" || len(o.recoveryKeys) > 0 {
		return false
	}
	if o.issuer != "" || o.fresh || (o.file == "" && !o.setup) {
		return true
	}

	c, err := sso.OpenDeployment(env, signedPolicy)
	if err != nil {
		return false // fall back to a key login, which will report this error
	}
	doc := c.Policy()
	if !doc.HasSSO() {
		newer, err := c.NewerChain(ctx)
		if err != nil {
			return false
		}
		doc = newer.Current()
	}

	entry, isListed := doc.People[c.Person()]
	hasSubject := cmp.Or(slices.Collect(maps.Values(entry.Subjects))...) != ""
	return doc.HasSSO() && (!isListed || hasSubject || o.key != "")
}

func hasJoinCode(args []string) bool {
	return len(args) > 0 && (args[0] == "-" || invite.HasJoinCode(args[0]))
}

// acceptJoinCode is pim-ssh login CODE.
func acceptJoinCode(cmd *cobra.Command, env *cli.Env, args []string, timeout string, o invitation.AcceptOptions) error {
	for _, flag := range []string{"check", "fresh", "no-browser", "port"} {
		if cmd.Flags().Changed(flag) {
			return cli.Usage("pim-ssh login CODE", "--%s only applies to SSO", flag)
		}
	}
	for _, flag := range []string{"user", "recovery-key", "agent", "remove"} {
		if cmd.Flags().Changed(flag) {
			return cli.Usage("pim-ssh login CODE", "--%s cannot be used with a join code", flag)
		}
	}

	lines, err := cli.ReadJoinCodes(args, invite.User)
	if err == nil && timeout != "" {
		o.Timeout, err = cli.ParseDuration(timeout)
	}
	if err != nil {
		return err
	}
	if len(lines) > 1 {
		return cli.Usage("pim-ssh login CODE", "login takes one join code")
	}
	return invitation.Accept(cmd.Context(), env, lines[0], o)
}

// read parses the positional arguments, and validates the flags.
func (o *options) read(env *cli.Env, args []string, timeout string) (err error) {
	switch {
	case len(args) == 2:
		o.issuer = statement.IssuerName(args[0])
		o.file = args[1]
	case len(args) == 1 && o.namesIssuer(env, args[0]):
		o.issuer = statement.IssuerName(args[0])
	case len(args) == 1:
		o.file = args[0]
	}

	switch {
	case o.port < 0 || o.port > math.MaxUint16:
		return cli.Usage("pim-ssh login --port 7480", "invalid --port %d: must be between 1 and 65535", o.port)
	case o.check && (o.setup || o.key != ""):
		return cli.Usage(checkHint, "--check saves nothing, so it cannot be combined with --setup or --key")
	case timeout != "":
		o.timeout, err = cli.ParseDuration(timeout)
	}
	return err
}

// namesIssuer reports whether login's only argument is an ISSUER rather than a CHAINFILE.
func (o options) namesIssuer(env *cli.Env, word string) bool {
	likeFile := strings.ContainsAny(word, `/\`) || (strings.Contains(word, ".") && !strings.Contains(word, "@"))
	c, notJoined := env.Offline()
	if _, isAddress := cutAddress(word); isAddress || likeFile || notJoined != nil {
		return false
	}
	_, known := c.Policy().Issuers[statement.IssuerName(word)]
	return known || (!o.noSSO && !filecheck.Exists(word))
}

// resultJSON is what `login -o json` prints.
type resultJSON struct {
	Deployment statement.Hash `json:"deployment"`
	*policy.SignIn
}

func login(ctx context.Context, env *cli.Env, o options, signedPolicy []byte) error {
	c, err := sso.Connect(ctx, env, signedPolicy, "pim-ssh login CHAINFILE")
	if err != nil {
		return err
	}

	isRepair := o.setup && o.file == ""
	if isRepair {
		env.Term.Info("to configure ssh without logging in, add --no-sso")
	}
	s, err := signIn(ctx, c, o, 0)
	if err != nil {
		// With --setup, configure ssh even though the SSO login failed. Users must be able to repair their ssh
		// configuration while the identity provider is down.
		if isRepair && ctx.Err() == nil {
			if err := openssh.Setup(ctx, env.OnlyWarnings(), o.agent); err == nil {
				env.Term.Info("ssh is configured, but the login failed")
			}
		}
		return err
	}

	if o.file != "" {
		env.Term.Info("joined deployment %s; check that this ID matches the one your steward gave you", c.Chain().Deployment())
	}
	if err := checkNotBlocked(ctx, c, s); err != nil {
		return err
	}

	if env.JSON() {
		err = env.Term.JSON(resultJSON{c.Chain().Deployment(), s})
	} else {
		env.Term.Result("%s", s.Person)
	}

	switch {
	case err != nil:
		return err
	case o.setup:
		return openssh.Setup(ctx, env, o.agent)
	case openssh.IsSetUp(env):
		env.Term.Info("next, list the roles you can request: pim-ssh roles")
	default:
		env.Term.Info("next, run pim-ssh login --setup for plain ssh, then pim-ssh roles")
	}
	return nil
}

// blockTimeout is how long checkNotBlocked waits for the brokers.
const blockTimeout = 3 * time.Second

// checkNotBlocked makes a test call with the new SSO session, and returns an error if the brokers reject the session.
// If no broker answers, it returns nil, and a blocked user finds out with their next command.
//
// A rejected session is only a warning if the policy lists the user's SSH key, because the client then falls back to
// that key.
func checkNotBlocked(ctx context.Context, c *cli.Connection, s *policy.SignIn) error {
	if s.Key.SecurityKey() { // Skip the check, because it would need another touch of the security key.
		return nil
	}
	brokers, err := c.API(ctx)
	if err != nil {
		return nil
	}
	soon, cancel := context.WithTimeout(ctx, blockTimeout)
	defer cancel()
	if _, err := brokers.Whoami(soon); broker.KindOf(err) == broker.Denied {
		return fmt.Errorf("the brokers rejected this SSO session: %w", err)
	}
	return nil
}

// OnDemand runs an SSO login in the middle of another command that needs one. It is used as cli.Env.SignIn.
func OnDemand(ctx context.Context, c *cli.Connection, need client.SignInNeed) error {
	o := options{issuer: need.Issuer, fresh: need.Fresh || need.SecondFactor}
	o.maySkip = true
	_, err := signIn(ctx, c, o, need.Left)
	return err
}

// signIn runs an SSO login, then verifies and saves the session. The "least" argument is the minimum time for which the
// session should stay valid.
func signIn(ctx context.Context, c *cli.Connection, o options, least statement.Seconds) (*policy.SignIn, error) {
	doc := c.Policy()
	name, err := chooseIssuer(doc, o.issuer)
	if err != nil {
		return nil, err
	}
	if doc.Issuers[name].Client == "" {
		return nil, cli.Invalid("pim-ssh access pipeline --help", "identity provider %s has no client in the policy, so "+
			"only workload identities can use it", name)
	}

	p, err := sso.Discover(ctx, name, doc.Issuers[name])
	if err != nil {
		return nil, err
	}

	made, err := sso.ChooseKey(ctx, c, name, o.key)
	if err != nil {
		return nil, err
	}
	made.Issuer = name
	if made.Salt, err = sso.NewSalt(c.Random); err != nil {
		return nil, err
	}

	flow := codeFlow{Provider: p, browsing: o.browsing, fresh: o.fresh,
		nonce: statement.Commitment(c.Chain().Deployment(), made.Key, made.Salt)}
	if !o.fresh {
		flow.maxAge = maxAge(doc, name, least)
	}

	var s *policy.SignIn
	began := c.Clock()
	err = flow.run(ctx, c.Env, func(token string) (page string, err error) {
		made.Token = token
		if s, err = finish(ctx, c, made); err != nil {
			return "", err
		}
		return fmt.Sprintf("You are logged in as %s.", s.Person), nil
	})
	if err != nil {
		return nil, err
	}

	describe(c, s)
	warnOfLimits(c, s, made.Token)
	if o.fresh && !p.SinceIssued && began.Sub(s.At) > broker.MaxAhead {
		c.Term.Warn("%s did not ask you to authenticate again, or a clock is wrong; log out of it in your browser, "+
			"and then run: pim-ssh login --fresh", name)
	}
	return s, nil
}

// finish verifies and saves an SSO session. It adds an explanation to errors that logging in again would not fix.
func finish(ctx context.Context, c *cli.Connection, made client.SignIn) (*policy.SignIn, error) {
	s, err := c.FinishSignIn(ctx, made)
	if errors.As(err, new(*client.SignInError)) {
		return nil, broker.Refusef(broker.Expired, "log out of the identity provider in your browser and log in "+
			"again; then run: "+checkHint,
			"%v: %s ignored max_age, or a clock is wrong", err, made.Issuer)
	}

	doc := c.Policy()
	if keys := doc.Issuers[made.Issuer].KeysURL; keys != "" && errors.Is(err, idtoken.ErrNoKey) && broker.KindOf(err) == broker.Denied {
		return nil, cli.Denied("ask a steward to "+keysFix, "the key set at %s does not list the key that signed the token", keys)
	}

	owner, isListed := doc.KeyOwner(made.Key)
	token, _ := idtoken.Parse(made.Token) // FinishSignIn has already reported any parse error in err
	subject := sso.Excerpt(token.Text(doc.Issuers[made.Issuer].Subject))
	if err != nil && isListed && subject != "" && subject != doc.People[owner].Subjects[made.Issuer] {
		return nil, cli.Denied("log in as yourself with --fresh; if you already did, ask a steward to get your subject "+
			"from the identity provider's administrator and add it to the policy",
			"the key belongs to %s, but the policy does not link that user to subject %s at %s", owner, subject, made.Issuer)
	}
	return s, err
}

// chooseIssuer returns the named identity provider. The name may be empty if the choice is obvious: the policy has only
// one provider, or only one that serves users rather than CI jobs.
func chooseIssuer(doc *policy.Document, named statement.IssuerName) (statement.IssuerName, error) {
	all := lists.SortedKeys(doc.Issuers)
	forPeople := lists.Keep(all, func(n statement.IssuerName) bool { return doc.Issuers[n].Client != "" })
	switch {
	case len(all) == 0:
		return "", cli.Missing("a key that the policy lists needs no login; to check yours: pim-ssh account whoami", "SSO is not configured: "+
			"the policy has no identity provider")
	case slices.Contains(all, named):
		return named, nil
	case named != "":
		return "", cli.Missing("pim-ssh login "+string(append(forPeople, all...)[0]),
			"unknown identity provider %s; the policy has %s", named, cli.List(all))
	case len(forPeople) == 1:
		return forPeople[0], nil
	case len(all) == 1:
		return all[0], nil
	}
	return "", cli.Usage("pim-ssh login "+string(append(forPeople, all...)[0]), "the policy has several identity "+
		"providers; specify one of: %s",
		cli.List(all))
}

// usualWait is how long approvers are assumed to take to answer a request. A new SSO session should stay valid for this
// long plus the length of the grant; see maxAge.
const usualWait statement.Seconds = 60 * 60

// maxAge returns the OIDC max_age parameter. If the user last authenticated longer ago than that, the identity provider
// makes them authenticate again.
//
// An SSO session's lifetime counts from that authentication. The value is chosen so that enough of the lifetime remains
// to wait for approval and then use the longest possible grant. Only roles that depend on this identity provider are
// considered.
func maxAge(doc *policy.Document, issuer statement.IssuerName, least statement.Seconds) statement.Seconds {
	for name, role := range doc.Roles {
		if _, rests := doc.Exposure(name)[issuer]; rests {
			least = max(least, role.Longest+min(role.Pending, usualWait))
		}
	}
	return max(0, doc.Issuers[issuer].Lasts-max(least, usualWait)-defaultTimeout)
}

func describe(c *cli.Connection, s *policy.SignIn) {
	c.Term.Info("logged in with %s as %s, until %s", s.Issuer, s.Person, c.Until(s.Until))
	groups := s.Among(namedGroups(c.Policy(), s.Issuer)).Groups
	_, isListed := c.Policy().People[s.Person]
	switch {
	case len(groups) > 0:
		c.Term.Detail("your groups that the policy uses: %s", cli.List(groups))
	case !s.Listed:
		c.Term.Warn("%s does not list you in any group that the policy uses; after you are added to one, run: "+
			"pim-ssh login --fresh", s.Issuer)
	}

	switch roles := rolesNeedingMFA(c.Policy(), s); {
	case len(roles) > 0 && s.SecondFactor:
		c.Term.Detail("this SSO session used MFA")
	case len(roles) > 0:
		c.Term.Warn("this SSO session did not use MFA, which is required for %s: %s", cli.List(roles), c.FactorAdvice(s.Issuer))
	}

	if isListed && !s.Listed {
		c.Term.Warn("the policy does not list key %s for %s, so you only get the roles of your groups at %s; to use "+
			"a listed key, run: pim-ssh login --key FILE",
			s.Key.Fingerprint(), s.Person, s.Issuer)
	}
}

// rolesNeedingMFA returns the roles that the user can request or approve only after MFA at the identity provider.
func rolesNeedingMFA(doc *policy.Document, s *policy.SignIn) (names []statement.RoleName) {
	for _, name := range lists.SortedKeys(doc.Roles) {
		role := doc.Roles[name]
		asks := role.Factors.Ask == policy.SignInFactor && doc.Eligible(s.Person, name)
		approves := role.Factors.Approve == policy.SignInFactor && doc.Decides(s.Person, name, math.MaxInt32)
		if (asks || approves) && (role.SignIn == "" || role.SignIn == s.Issuer) {
			names = append(names, name)
		}
	}
	return names
}
