package hosts

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/openssh"
	"pim-ssh/cmd/pim-ssh/term"
)

// addFlags holds the flags and the argument of host add.
type addFlags struct {
	tokenFlags
	pool poolFlags
}

const addExample = "pim-ssh host add db1 --label tier=db"

func addCommand(env *cli.Env) *cobra.Command {
	var flags addFlags
	cmd := &cobra.Command{
		Use:   "add NAME... | --pool NAME",
		Short: "print the command that sets up a new host",
		Long: "Prints a pim-hostd join command, which you run as root on the machine after installing the package\n" +
			"pim-ssh-host. Its join code contains a secret, works for one machine, and expires. NAME can be\n" +
			"a DNS name, an alias in your ssh configuration, or an IP address.\n\n" +
			"With --new-key, the command gives an enrolled host a new identity key instead.\n\n" +
			"With --pool, it prints a join code for many machines, for cloud-init or Ansible. That adds a\n" +
			"pool to policy.yaml and proposes the revision, so you must be a steward.",
		Example: "  " + addExample + "\n\n" +
			"  # One join code for up to 100 machines named web-*\n" +
			"  " + poolExample,
		Args: func(cmd *cobra.Command, args []string) error {
			if flags.pool.name != "" {
				return cli.NoArgs(poolExample)(cmd, args)
			}
			if len(args) > 1 && len(flags.addresses) > 0 {
				return cli.Usage("one command for each host", "--address applies to only one host")
			}
			return cli.SomeArgs("NAME", addExample)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkAddFlags(cmd, flags.pool.name != ""); err != nil {
				return err
			}
			if flags.pool.name != "" {
				return addPool(cmd.Context(), env, flags)
			}

			if slices.ContainsFunc(args, func(name string) bool { return strings.Contains(name, "=") }) {
				return cli.Usage(addExample, "a label needs --label before it")
			}
			for i, name := range args {
				flags.name = name
				if err := addHost(cmd.Context(), env, flags.tokenFlags, flags.pool.Yes, flags.pool.newKey); err != nil {
					if rest := args[i+1:]; len(rest) > 0 {
						env.Term.Warn("stopped at %s, so these hosts were not added: %s", name, cli.List(rest))
					}
					return err
				}
			}
			return nil
		},
	}

	set := cmd.Flags()
	set.StringSliceVar(&flags.labels, "label", nil, "a label, as `KEY=VALUE`, that roles use to select hosts; can be repeated")
	set.StringSliceVar(&flags.addresses, "address", nil,
		"the `ADDRESS` that ssh connects to, with an optional :PORT; can be repeated (default: as for ssh NAME)")
	set.StringVar(&flags.expires, "expires", "24h", "how long the join code is valid, as a `DURATION` of at most 7d")
	flags.pool.declare(cmd)
	_ = cmd.RegisterFlagCompletionFunc("label", cli.Complete(env, completeLabels)) // fails only for an unknown flag
	return cmd
}

// checkAddFlags refuses single-host flags with --pool, and pool flags without it.
func checkAddFlags(cmd *cobra.Command, isPool bool) error {
	for _, name := range []string{"address", "expires"} {
		if isPool && cmd.Flags().Changed(name) {
			return cli.Usage(poolExample, "--%s cannot be used with --pool", name)
		}
	}
	for _, name := range []string{"network", "names", "most", "policy", "allow-unreadable"} {
		if !isPool && cmd.Flags().Changed(name) {
			return cli.Usage(poolExample, "--%s requires --pool", name)
		}
	}
	return nil
}

// addedJSON is what host add prints with --json.
type addedJSON struct {
	Name    string         `json:"name"`
	State   string         `json:"state"` // "invited", "enrolled", or "waiting" until the revision that adds a pool's key takes effect
	Line    string         `json:"line,omitzero"`
	Expires statement.Time `json:"expires,omitzero"`
	Next    string         `json:"next"`
}

func (a addedJSON) print(env *cli.Env) error {
	if env.JSON() {
		return env.Term.JSON(a)
	}
	env.Term.Result("%s", a.Next)
	return nil
}

// invited returns the result of host add, including the `pim-hostd join` command to run on the host. Enforcing can lock
// users out, so the command omits --enforce if isRisky is set, or if the policy has no break-glass custodians.
func invited(c *cli.Connection, name string, line invite.Line, isRisky bool) addedJSON {
	next := "pim-hostd join " + line.Text()
	switch {
	case c.Policy().Breakglass == nil:
		c.Term.Info("hosts only observe while there is no break-glass custodian; see: pim-ssh doctor")
	case isRisky:
		c.Term.Warn("enforcing could lock everyone out, so the command below only observes; once you have checked the " +
			"address and labels, run on the host: sudo pim-hostd enforce")
	default:
		next += " --enforce"
		c.Term.Detail("to only log what would be refused, leave out --enforce")
	}
	return addedJSON{Name: name, State: "invited", Line: line.Text(), Expires: line.Expires, Next: next}
}

func addHost(ctx context.Context, env *cli.Env, flags tokenFlags, yes, newKey bool) error {
	if flags.name == "NAME" {
		return cli.Usage(addExample, "replace NAME with the name of the host")
	}
	body, err := flags.bodyAsSSH(ctx, env)
	if err != nil {
		return err
	}

	c, life, err := connectAsOperator(ctx, env, flags)
	if err != nil {
		return err
	}
	if life > invite.MaxLife {
		return cli.Usage("--expires 7d", "a join code cannot be valid for longer than 7 days")
	}

	brokers, err := c.API(ctx)
	if err != nil {
		return err
	}
	// Check whether the name is already enrolled. This call also refreshes the hosts saved on this computer, so that
	// ssh does not confuse the new host with a removed one.
	found, err := c.FindHosts(ctx, api.HostsNamed(body.Name))
	if err != nil {
		return err
	}
	for _, listed := range found.Shown.Hosts {
		if listed.Name == body.Name {
			if err := checkEnrolled(listed, found.Hosts[body.Name], flags, body); err != nil {
				return err
			}
			return addAgain(ctx, c, brokers, found.Hosts[body.Name], life, newKey)
		}
	}
	if newKey {
		return hostview.NoSuchHost(c, body.Name)
	}

	warnOfListedLabels(c, body)
	warnOfUnusedLabels(c, body.Labels)
	warnOfSharedAddresses(env, conflictingHosts(ctx, c, body), body)
	if arguments, isLost := lostSettings(env, flags, body); isLost {
		env.Term.Warn("warning: %s had other labels or addresses before it was removed; to keep them, run: pim-ssh host add %s",
			body.Name, arguments)
	}
	risk := checkUsable(ctx, c, body)
	if risk != nil {
		c.Term.Warn("warning: %s", risk)
	}

	line, err := hostJoinCode(ctx, c, brokers, body, life)
	if err != nil {
		return err
	}

	isShown := term.IsTerminal(env.Stdout) && !env.JSON()
	result := invited(c, string(body.Name), line, risk != nil && isShown && !yes)
	// Prefix the suggested command with "sudo" only for interactive use. The prefix would break scripts, which expect
	// the join code as the third word of "pim-hostd join CODE".
	if isShown && term.IsTerminal(os.Stdin) && !env.NoInput {
		result.Next = "sudo " + result.Next
	}
	if len(c.Policy().People) > 1 {
		env.Term.Info("once it has joined, your colleagues must log in to another host, or run: pim-ssh host list %s", body.Name)
	}
	env.Term.Info("this join code works once, until %s; install pim-ssh-host on %s (address %s), and run this there as root:",
		env.Time(line.Expires), body.Name, cli.List(body.Addresses))
	return result.print(env)
}

// bodyAsSSH builds the unsigned token with which a host enrols. Unlike tokenFlags.body, it interprets the host argument
// as ssh would. The argument may therefore be an ssh_config alias or an IP address, and may have a port.
func (flags tokenFlags) bodyAsSSH(ctx context.Context, env *cli.Env) (statement.HostToken, error) {
	route, _ := openssh.ResolveDestination(ctx, flags.name)
	flags.name, _ = hostaddr.Split(flags.name)
	if _, err := hostaddr.Parse(route); err == nil && len(flags.addresses) == 0 {
		flags.addresses = []string{route}
		host, _ := hostaddr.Split(route)
		if host != flags.name && (host == "localhost" || net.ParseIP(host).IsLoopback()) {
			env.Term.Warn("warning: %s from your ssh_config works only on this computer; for other users, add --address", route)
		}
	}
	if net.ParseIP(flags.name) != nil {
		flags.name = "ip-" + strings.NewReplacer(".", "-", ":", "-").Replace(flags.name)
	}
	return flags.body()
}

// checkUsable returns an error if users probably could not log in to a new host, because its address is unreachable or
// no role applies to it.
func checkUsable(ctx context.Context, c *cli.Connection, body statement.HostToken) error {
	return cmp.Or(checkReachable(ctx, c.Env, body.Name, c.Policy().AddressesOf(body.Name, body.Addresses)),
		invite.CheckRoles(c.Policy(), body.Name, c.Policy().LabelsOf(body.Name, "", body.Labels)))
}

const replaceHint = "if another machine replaces it, first run: pim-ssh host remove %s --why TEXT"

// checkEnrolled returns an error if the flags ask for other labels or addresses than an enrolled host has.
func checkEnrolled(listed api.HostView, host client.Host, flags tokenFlags, wanted statement.HostToken) error {
	replace := fmt.Sprintf(replaceHint, wanted.Name)
	isVerified := host.Token.Name != "" && host.Enrolment.Identity == summary.Body[statement.Enrolment](listed.Enrolment).Identity
	switch {
	case !isVerified:
		return broker.Refusef(broker.Conflict, replace, "the brokers list a host %s, which cannot be verified", wanted.Name)
	case len(flags.labels) > 0 && !maps.Equal(host.Token.Labels, wanted.Labels):
		return broker.Refusef(broker.Conflict, fmt.Sprintf("to change them, a steward runs: pim-ssh host label %s KEY=VALUE",
			wanted.Name), "%s is already enrolled with other labels (%s)", wanted.Name, labelsOrNone(host.Token.Labels))
	case len(flags.addresses) > 0 && !slices.Equal(host.Token.Addresses, wanted.Addresses):
		return broker.Refusef(broker.Conflict,
			fmt.Sprintf("if it has moved, a steward runs: pim-ssh host address %s ADDRESS; %s", wanted.Name, replace),
			"%s is already enrolled with other addresses (%s)", wanted.Name, cli.List(host.Token.Addresses))
	}
	return nil
}

// addAgain handles a host that is already enrolled. With newKey, it prints a join code that replaces the host's identity.
func addAgain(ctx context.Context, c *cli.Connection, brokers *api.Client, host client.Host, life statement.Seconds, newKey bool) error {
	name, identity := host.Token.Name, host.Enrolment.Identity
	switch {
	case !newKey:
		c.Term.Info("%s is already enrolled, with the identity %s; "+replaceHint, name, identity.Fingerprint(), name)
		return addedJSON{Name: string(name), State: "enrolled", Next: invite.SSHCommand(c.Policy(), name, host.Token.Labels)}.print(c.Env)
	case host.Token.Pool != "":
		return cli.Usage("replace the machine", "%s is in a pool, whose hosts keep their identity", name)
	case c.Policy().V < policy.NewKeysVersion:
		return cli.Denied("once every program is upgraded, a steward runs: pim-ssh policy renew --upgrade",
			"--new-key requires policy version %d", policy.NewKeysVersion)
	}

	old := summary.Body[statement.HostToken](host.Enrolment.Token)
	line, err := hostJoinCode(ctx, c, brokers, statement.HostToken{Name: name, Labels: old.Labels, Addresses: old.Addresses,
		Admitted: old.AdmittedAt(), Replaces: identity}, life)
	if err != nil {
		return err
	}
	c.Term.Info("run this as root on %s before %s; its grants and sessions continue:", name, c.Time(line.Expires))
	return addedJSON{Name: string(name), State: "invited", Line: line.Text(), Expires: line.Expires, Next: "pim-hostd join " + line.Text()}.print(c.Env)
}

// hostJoinCode returns a join code for a host. It reuses the code from an earlier run if that is unused and still matches
// the request.
func hostJoinCode(ctx context.Context, c *cli.Connection, brokers *api.Client, body statement.HostToken,
	life statement.Seconds) (invite.Line, error) {
	saved, err := c.SavedJoinCodes(invite.Host)
	if err != nil {
		return invite.Line{}, err
	}

	if line, exists := saved.Load(string(body.Name)); exists {
		token, isUnused := unusedToken(ctx, brokers, line)
		if isUnused && token.Replaces == body.Replaces && token.Created >= c.RemovedHosts()[body.Name].At {
			left := line.Expires.Sub(c.Clock())
			if left <= life && left > life/2 && line.Pin == c.Chain().Ref().Hash && maps.Equal(token.Labels, body.Labels) &&
				slices.Equal(token.Addresses, body.Addresses) {
				return line, nil
			}
			c.Term.Warn("the earlier join code for %s (%s) also stays valid until one of them is used, or until %s", body.Name,
				labelsOrNone(token.Labels), c.Time(line.Expires))
		}
	}

	line, err := newHostJoinCode(ctx, c, brokers, body, life)
	if err != nil || body.Replaces != "" { // a saved code makes ssh expect a new host
		return line, err
	}

	for _, address := range body.Addresses {
		if address == string(body.Name) {
			continue
		}
		if err := saved.Save(cli.AddressKey(address), line); err != nil {
			return invite.Line{}, err
		}
	}
	return line, saved.Save(string(body.Name), line)
}

// cancelJoinCode cancels the last join code that this computer printed for a host, unless a machine has already used it.
func cancelJoinCode(ctx context.Context, c *cli.Connection, name statement.HostName) error {
	saved, err := c.SavedJoinCodes(invite.Host)
	if err != nil {
		return err
	}
	line, exists := saved.Load(string(name))
	if !exists || line.Expires <= c.Clock() {
		return nil
	}

	brokers, err := c.API(ctx)
	if err != nil {
		return err
	}
	if err := brokers.Reply(ctx, line, []byte("cancelled")); err == nil {
		saved.Forget(string(name))
		c.Term.Warn("%s has not joined; cancelled the last join code that this computer printed for it, but no other join code "+
			"or token file", name)
	} else if broker.KindOf(err) == broker.Unavailable {
		return err
	}
	return nil
}

// unusedToken returns the host token behind a join code, if the broker reports that no machine has used the code yet.
func unusedToken(ctx context.Context, brokers *api.Client, line invite.Line) (token statement.HostToken, isUnused bool) {
	mail, err := brokers.ReadMailbox(ctx, line)
	if err != nil || mail.Reply != nil {
		return token, false
	}
	letter, err := invite.ParseHostLetter(mail.Letter)
	return token, err == nil && statement.DecodeStrict(letter.Token.Payload, &token) == nil
}

func newHostJoinCode(ctx context.Context, c *cli.Connection, brokers *api.Client, body statement.HostToken,
	life statement.Seconds) (invite.Line, error) {
	address, err := brokers.ReadyAddress(ctx)
	if err != nil {
		return invite.Line{}, err
	}
	line, err := invite.New(invite.Host, address, c.Chain().Ref().Hash, c.Clock().Add(life))
	if err != nil {
		return invite.Line{}, err
	}

	seed := line.NewTokenSeed()
	if err := completeToken(c, &body, life, seed); err != nil {
		return invite.Line{}, err
	}
	token, err := c.Sign(ctx, body, client.NoTouch)
	if err != nil {
		return invite.Line{}, err
	}

	letter, err := invite.HostLetter{Seed: seed, Token: token}.Encode()
	if err != nil {
		return invite.Line{}, err
	}
	return line, brokers.PutLetter(ctx, line, letter)
}
