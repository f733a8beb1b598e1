package openssh

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/grants"
	"pim-ssh/cmd/pim-ssh/term"
)

// Match works out which profile (deployment) a login to ACCOUNT@HOST is for, and prepares the login if it is the
// current one. If the host could belong to several profiles, it prints an error and makes ssh abort.
func Match(ctx context.Context, env *cli.Env, login, port string, request RequestFunc) error {
	account, host := SplitLogin(unquoteLogin(env, login))
	d := destination{statement.Account(account), host, port}
	err := checkMeant(ctx, env, d)
	if err == nil {
		return match(ctx, env, d, request)
	}
	if errors.Is(err, cli.ErrNo) {
		return err
	}
	env.ShowError(err)
	return stopSSH(env, d)
}

// RequestFunc is a callback for a login that lacks a grant. It prompts the user to request one of the given roles on the
// host, or resumes their pending request, and then waits for the grant. It returns term.ErrNoChoice if the user
// declines, or is not eligible for any of the roles.
type RequestFunc func(ctx context.Context, c *cli.Connection, host client.Host, roles []statement.RoleName, pending *client.Request) error

// DefaultPort is the standard SSH port.
const DefaultPort = "22"

// destination is where ssh is about to log in, after applying the user's own ssh_config.
type destination struct {
	account    statement.Account
	host, port string
}

// address formats the destination as in known_hosts and enrolment tokens.
func (d destination) address() string {
	if d.port == DefaultPort {
		return d.host
	}
	return "[" + d.host + "]:" + d.port
}

// find returns the enrolled host at the destination. A different port on the same machine is a different server.
func (d destination) find(known map[statement.HostName]client.Host) (client.Host, bool) {
	if host, named := known[d.hostName()]; named && d.port == DefaultPort {
		return host, true
	}
	maps.DeleteFunc(known, func(_ statement.HostName, host client.Host) bool {
		return !slices.ContainsFunc(host.Token.Addresses, func(address string) bool {
			_, port := hostaddr.Split(address)
			return cmp.Or(port, DefaultPort) == d.port
		})
	})

	if host, named := known[d.hostName()]; named {
		return host, true
	}
	host, err := cli.FindHost(known, d.address())
	return host, err == nil
}

func (d destination) hostName() statement.HostName {
	return statement.HostName(strings.ToLower(strings.TrimSuffix(d.host, ".")))
}

// match prepares a login, and tells ssh whether the destination is an enrolled host: nil means yes, and cli.ErrNo means
// no.
//
// It returns nil even if the user has no grant, because a host in observe mode may allow the login. It also returns nil
// after printing any other error. ssh would take a failure to mean "not enrolled", and might then accept an unknown
// host key.
func match(ctx context.Context, env *cli.Env, d destination, request RequestFunc) error {
	if env.Getenv(askingSSH) != "" || d.check() != nil || (!isOurs(env, d.address()) && !isAdded(env, d)) {
		return cli.ErrNo
	}
	err := prepareLogin(ctx, env, d, request)
	if errors.Is(err, cli.ErrNo) {
		return err
	}
	if err != nil {
		forgetLogin(env, d)
	}
	env.ShowError(cli.Cause(err))
	return nil
}

// prepareLogin writes the file of options, such as the certificate and the host's keys, that ssh will use for this
// login. It returns cli.ErrNo if ssh needs no options from us, for example because the host is not enrolled.
func prepareLogin(ctx context.Context, env *cli.Env, d destination, request RequestFunc) error {
	caller := findCaller()
	if isPrepared(env, caller.pid, d) {
		return cli.ErrNo
	}

	a, err := attemptOf(env, caller)
	if err != nil {
		return err
	}
	if err := a.learnNewHost(ctx, d); err != nil {
		return err
	}

	// This may be the second run for the same login, because ssh reads its configuration twice if that contains "Match
	// final". If so, reuse what the first run saved.
	if a.logins.wasPrepared(caller.pid, d.account) {
		if err := a.findHost(d); err != nil {
			return err
		}
		// Ignore the error, which the first run of pim-ssh match for this login has already shown.
		id, _ := savedIdentity(a.Connection, a.host, d.account)
		return a.logins.write(d, a.host, a.offer(id))
	}

	id, err := a.confirmed(ctx, func() (identity, error) {
		if err := a.findHost(d); err != nil {
			return identity{}, err
		}
		return a.findIdentity(ctx, d.account, request)
	})
	if errors.Is(err, cli.ErrNo) {
		return err
	}
	// Print nothing after Ctrl-C, because ssh has already exited and the text would land after the shell's prompt.
	if ctx.Err() == nil {
		env.ShowError(cli.Cause(err))
	}

	options := a.offer(id)
	if id.grant == nil && (err == nil || broker.KindOf(err) == broker.Missing) {
		options = a.withoutGrants(ctx)
	}
	if err := a.logins.write(d, a.host, options); err != nil {
		return cli.Invalid("pim-ssh access ssh "+text.ShellWord(string(d.account)+"@"+d.address()),
			"cannot pass the host's address and your certificate to ssh: %v", err)
	}
	return a.logins.notePrepared(caller.pid, d.account)
}

// findHost sets a.host from the saved hosts. It returns cli.ErrNo if the destination is not among them.
func (a *attempt) findHost(d destination) error {
	known, err := a.KnownHosts(d.address())
	if err != nil {
		return err
	}
	host, enrolled := d.find(known)
	if !enrolled {
		return cli.ErrNo
	}
	a.host = host
	return nil
}

// brokerTimeout is how long a login without a certificate waits for the first answer of a broker.
const brokerTimeout = 5 * time.Second

// findIdentity tries the local certificates, then the brokers, and finally prompts the user to request a role.
func (a *attempt) findIdentity(ctx context.Context, account statement.Account, request RequestFunc) (identity, error) {
	isOwn := account == a.OwnAccount() && isListed(a.Connection)
	if !isOwn && !a.hasRole(account) {
		// No role seems to allow this login, but our copy of the policy may be outdated. A newer revision may have
		// added such a role, or a label on the host.
		a.updateBriefly(ctx)
	}
	if !a.hasRole(account) {
		return identity{}, nil
	}

	saved, unusable := savedIdentity(a.Connection, a.host, account)
	if isOwn && (unusable != nil || saved.grant == nil) {
		return a.ownIdentity(ctx, account)
	}
	if unusable == nil {
		return saved, nil
	}

	id, err := a.collectOrRequest(ctx, account, request)
	if err == nil || ctx.Err() != nil || broker.KindOf(err) == broker.Missing {
		return id, err
	}
	if !errors.Is(unusable, errNoCertificate) {
		a.warn("%s", unusable)
	}
	return saved, err
}

// hasRole reports whether any role in the policy allows a login to the given account on a.host.
func (a *attempt) hasRole(account statement.Account) bool {
	return len(rolesOpening(a.Connection, a.host, account)) > 0
}

func (a *attempt) collectOrRequest(ctx context.Context, account statement.Account,
	request RequestFunc) (identity, error) {
	if err := a.allowQuestions(ctx); err != nil {
		return identity{}, err
	}
	if err := a.update(ctx, brokerTimeout); err != nil {
		return identity{}, err
	}

	c := a.Connection
	host := a.host
	prompts := !c.NoInput && logsIn(a.ssh.args) && term.HasTTY()
	if prompts {
		if err := c.WithSignIn(ctx, c.CheckCanSign); err != nil {
			return identity{}, err
		}
	}

	id, noGrant := collectIdentity(ctx, c, host, account)
	if broker.KindOf(noGrant) != broker.Missing {
		return id, noGrant
	}
	c.LearnHosts(ctx)

	roles := slices.DeleteFunc(rolesOpening(c, host, account), func(name statement.RoleName) bool {
		return c.Policy().Roles[name].CommandsOnly
	})
	pending, err := grants.FindPending(ctx, c, func(r client.Request) bool {
		selected := policy.Selector{Names: r.Hosts, Labels: r.Labels}.Selects(host.Token.Name, host.Token.Labels)
		return selected && !r.IsCommand() && r.At <= c.Clock() && slices.Contains(roles, r.Role)
	})
	if err != nil {
		return identity{}, err
	}
	if pending != nil {
		noGrant = grants.PendingError(*pending, emergencyHint(c, host, account))
	}

	if !prompts {
		return identity{}, noGrant
	}
	err = request(ctx, c, host, roles, pending)
	if errors.Is(err, term.ErrNoChoice) {
		return identity{}, noGrant
	}
	if err != nil {
		return identity{}, err
	}
	return savedIdentity(c, host, account)
}
