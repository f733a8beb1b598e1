package openssh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/client/rolehint"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/grants"
	"pim-ssh/cmd/pim-ssh/keys"
)

// identity is an account on a host, with the credentials that ssh offers for it.
type identity struct {
	account statement.Account
	grant   *broker.Grant // nil if the login uses no grant
	key     string        // path of the grant's key, next to its certificate; "" to use the user's own keys
	inAgent bool          // the grant's key is only in the ssh-agent, not in a file
	spare   *identity     // an optional second grant, in case the host refuses the first
}

const identitiesOnly = "IdentitiesOnly yes"

// options returns the ssh options for logging in with the grant's certificate, and then with the second grant in
// id.spare, if any. They also stop ssh from trying unrelated keys in the ssh-agent.
func (id identity) options() []string {
	if id.key == "" {
		return nil
	}
	options := append([]string{identitiesOnly}, id.files()...)
	if id.spare != nil {
		options = append(options, id.spare.files()...)
	}
	return options
}

func (id identity) files() []string {
	certificate := quotePath(id.key + keys.CertificateSuffix)
	// The private key is only in the ssh-agent, so name the certificate as the IdentityFile. With CertificateFile, ssh
	// would first look for the private key on disk.
	if id.inAgent {
		return []string{"IdentityFile " + certificate}
	}
	return []string{"IdentityFile " + quotePath(id.key), "CertificateFile " + certificate}
}

// withSpare adds a second grant for ssh to try if the host refuses the first.
//
// Of the other grants with a certificate on this computer, withSpare picks the oldest, because a host that has lost
// contact with the brokers does not know recent grants. No third grant is added, because sshd may allow just two
// attempts.
func (id identity) withSpare(c *cli.Connection, saved []client.Request, host client.Host) identity {
	now := c.Clock()
	for _, r := range saved {
		g := *r.Grant
		if g.ID == id.grant.ID || !slices.Contains(g.Logins(), id.account) || g.Phase(now) != broker.PhaseActive ||
			checkOpens(g, host, now) != nil || (id.spare != nil && id.spare.grant.Asked <= g.Asked) {
			continue
		}
		if spare, _ := identityOf(c, g, id.account); spare.grant != nil {
			id.spare = &spare
		}
	}
	return id
}

var errNoCertificate = errors.New("no certificate found on this computer")

// savedIdentity chooses an identity from the locally saved certificates, without contacting a broker.
func savedIdentity(c *cli.Connection, host client.Host, account statement.Account) (identity, error) {
	live, err := c.Grants.Saved()
	if err != nil {
		return identity{}, err
	}
	if len(live) == 0 && account == "" {
		return identity{}, errNoCertificate
	}

	r, account, err := chooseGrant(c, slices.Clone(live), host, account)
	if err != nil || r == nil {
		return identity{account: account}, err
	}

	id, err := identityOf(c, *r.Grant, account)
	if id.grant == nil {
		return id, err
	}
	return id.withSpare(c, live, host), err
}

// collectIdentity chooses one of the grants that the brokers list, and fetches its certificate.
func collectIdentity(ctx context.Context, c *cli.Connection, host client.Host,
	account statement.Account) (identity, error) {
	live, err := grants.Own(ctx, c)
	if err != nil {
		return identity{}, err
	}

	// Prefer the grants for which this computer can get a certificate. The other grants may have been requested on
	// another of the user's computers, or by another CI job that has the same identity.
	usable := lists.Keep(live, c.CanCertify)
	if r, _, _ := chooseGrant(c, slices.Clone(usable), host, account); r != nil {
		live = usable
	}
	chosen, account, err := chooseGrant(c, live, host, account)
	if err != nil || chosen == nil {
		return identity{account: account}, err
	}

	dir, err := c.RuntimeDir()
	if err != nil {
		return identity{}, err
	}
	// Take a lock, because tools like Ansible start many logins at once. The first login fetches the certificate, and
	// the others reuse it. Otherwise each would create a key and ask for a separate certificate.
	unlock := lockDir(dir)
	defer unlock()

	r, err := c.Grant(ctx, string(chosen.GrantID()))
	if err != nil {
		return identity{}, err
	}
	// Ignore the error. The saved grants are only used to pick a second grant, which ssh tries if the host refuses the
	// first.
	saved, _ := c.Grants.Saved()
	if id, err := identityOf(c, *r.Grant, account); err == nil {
		return id.withSpare(c, saved, host), nil
	}

	if _, _, err := grants.Collect(ctx, c, r, nil); err != nil {
		return identity{}, err
	}
	path, err := c.Grants.KeyPath(r.Grant.Stem)
	return identity{account: account, grant: r.Grant, key: path}.withSpare(c, saved, host), err
}

func identityOf(c *cli.Connection, grant broker.Grant, account statement.Account) (identity, error) {
	if certificate, path := c.Grants.CertificateInFile(grant); certificate != nil {
		return identity{account: account, grant: &grant, key: path}, nil
	}
	// No file has the certificate, so also look in the ssh-agent, which may be forwarded from another computer.
	certificate, _ := c.Grants.Certificate(grant)
	path, err := c.Grants.KeyPath(grant.Stem)
	if err != nil {
		return identity{}, err
	}
	if certificate == nil {
		return outdatedIdentity(c, identity{account: account, grant: &grant, key: path})
	}
	return identity{account: account, grant: &grant, key: path, inAgent: true},
		cli.WriteFile(path+keys.CertificateSuffix, ssh.MarshalAuthorizedKey(certificate), 0o600)
}

// outdatedIdentity explains what is wrong with a grant's missing or outdated certificate, so its error is never nil.
//
// The certificate may still work, and merely lack permissions that were added to the role later. In that case id is
// returned along with the error, so that the caller can still use it.
func outdatedIdentity(c *cli.Connection, id identity) (identity, error) {
	certificate, err := keys.ReadCertificate(id.key)
	if err != nil {
		return identity{}, errNoCertificate
	}
	short := cli.ShortID(id.grant.ID)
	if err := c.CheckCertificate(*id.grant, certificate, id.grant.Keys...); err != nil {
		return identity{}, cli.Denied("pim-ssh access cert "+short, "hosts would refuse %s: %v", short, err)
	}
	return id, cli.Denied("pim-ssh access cert "+short, "the certificate for %s does not include everything that the role "+
		"now permits", short)
}

// chooseGrant finds the active grant that lets the user log in to an account on the host, and fails if there is none.
//
// There is one exception. A login to the user's personal account may work without a grant, so chooseGrant returns a nil
// grant and no error for that account. An SSO user who could request a role for their personal account still gets the
// error.
func chooseGrant(c *cli.Connection, live []client.Request, host client.Host,
	account statement.Account) (*client.Request, statement.Account, error) {
	own := c.OwnAccount()
	now := c.Clock()
	here := slices.DeleteFunc(live, func(r client.Request) bool {
		phase := r.Grant.Phase(now)
		return r.IsCommand() || !covers(*r.Grant, host) || (phase != broker.PhaseActive && phase != broker.PhaseWaiting)
	})

	if account == "" {
		var err error
		if account, err = onlyAccount(here, own, host.Token.Name); err != nil {
			return nil, "", err
		}
	}

	slices.SortFunc(here, func(a, b client.Request) int { return keys.Prefer(*a.Grant, *b.Grant, now) })
	var reasons []string
	for _, r := range here {
		if !slices.Contains(r.Grant.Logins(), account) {
			continue
		}
		switch void := checkOpens(*r.Grant, host, now); {
		case void != nil:
			reasons = append(reasons, "; "+void.Error())
		case r.Grant.Phase(now) == broker.PhaseWaiting:
			reasons = append(reasons,
				fmt.Sprintf("; %s starts %s", cli.ShortID(r.GrantID()), c.Time(r.Grant.From)))
		default:
			return &r, account, nil
		}
	}

	if account == "" {
		return nil, "", cli.Missing("pim-ssh roles", "no active grant lets you log in to %s, and %s has no account of their own",
			host.Token.Name, c.Person())
	}
	role := roleFor(c, host, account, false)
	if account == own && (isListed(c) || role == "") {
		return nil, own, nil
	}

	hint := "pim-ssh roles"
	if role != "" {
		hint = fmt.Sprintf("pim-ssh request %s@%s --for %s --why …", role, host.Token.Name, c.Policy().Roles[role].Default.Text())
	} else if limited := roleFor(c, host, account, true); limited != "" {
		hint = rolehint.Run(account, host.Token.Name, limited)
	}
	hint += emergencyHint(c, host, account)
	return nil, "", cli.Missing(hint, "no active grant lets you log in as %s on %s%s", account,
		host.Token.Name, strings.Join(reasons, ""))
}

// covers reports whether a grant applies to a host. If the grant selects hosts by label, the host must have those
// labels and also be one of the role's hosts.
func covers(g broker.Grant, host client.Host) bool {
	return g.Selects(host.Token.Name, host.Token.Labels)
}

// checkOpens predicts whether a host will accept a grant, and returns the reason if not. For a grant that has not
// started yet, it predicts what will happen at the start time.
//
// It skips two of the host's checks, because this computer could get them wrong: that the policy has not expired, and
// that the grant's signatures are not dated in the future.
func checkOpens(grant broker.Grant, host client.Host, now statement.Time) error {
	h := broker.Host{Name: host.Token.Name, Labels: host.Token.Labels, Admitted: host.Token.AdmittedAt()}
	grant.Expires = broker.Never
	grant.Newest = 0
	return grant.On(h).LiveOn(h, max(now, grant.From))
}

// WarnOfUnusableHosts warns about each host of an active or scheduled grant on which the grant will not work, for example
// because the host is no longer enrolled.
func WarnOfUnusableHosts(c *cli.Connection, grant broker.Grant, enrolled map[statement.HostName]client.Host) {
	for _, name := range grant.Hosts {
		if host, is := enrolled[name]; !is {
			c.Term.Warn("%s does not give access to %s, which is no longer enrolled", cli.ShortID(grant.ID), name)
		} else if err := checkOpens(grant, host, c.Clock()); err != nil {
			c.Term.Warn("%s does not give access to %s: %s", cli.ShortID(grant.ID), name, err)
		}
	}
}

// onlyAccount picks the account to log in to if the user typed only a host name. It picks their personal account (own)
// if the grants allow that account, or allow no login at all. Otherwise the grants must allow exactly one account,
// which it picks.
func onlyAccount(here []client.Request, own statement.Account, host statement.HostName) (statement.Account, error) {
	var opened []statement.Account
	for _, r := range here {
		opened = append(opened, r.Grant.Logins()...)
	}
	opened = lists.SortedSet(opened)
	switch {
	case len(opened) == 0 || slices.Contains(opened, own):
		return own, nil
	case len(opened) == 1:
		return opened[0], nil
	}
	return "", cli.Usage("pim-ssh access ssh "+text.ShellWord(fmt.Sprintf("%s@%s", opened[0], host)),
		"your grants give access to several accounts on %s: %s", host, cli.List(opened))
}

// emergencyHint returns extra text for a hint if the user can request an emergency role that gives access to the
// account.
func emergencyHint(c *cli.Connection, host client.Host, account statement.Account) string {
	for _, name := range rolesOpening(c, host, account) {
		if c.Policy().Roles[name].Emergency && IsEligibleOn(c, name, host) {
			return fmt.Sprintf("; in an emergency (raises an alert), run pim-ssh request %s@%s --why …", name, host.Token.Name)
		}
	}
	return ""
}

// roleFor returns a role that gives access to the account and that the user may request, or "". It is never an
// emergency role.
func roleFor(c *cli.Connection, host client.Host, account statement.Account, commandsOnly bool) statement.RoleName {
	for _, name := range rolesOpening(c, host, account) {
		if role := c.Policy().Roles[name]; !role.Emergency && role.CommandsOnly == commandsOnly && IsEligibleOn(c, name, host) {
			return name
		}
	}
	return ""
}

// IsEligibleOn reports whether the user may request a role on a host now.
func IsEligibleOn(c *cli.Connection, role statement.RoleName, host client.Host) bool {
	return slices.ContainsFunc(c.Policy().EligibilityOf(c.Person(), role),
		func(e policy.Eligibility) bool { return e.Covers(host.Token.Name, host.Token.Labels, c.Clock()) })
}

// rolesOpening returns the roles that allow a login to the given account on the host, in the order of sortRoles.
func rolesOpening(c *cli.Connection, host client.Host, account statement.Account) (names []statement.RoleName) {
	for name, role := range c.Policy().Roles {
		givesOwn := role.OwnAccount != policy.OwnAccountNone && account == c.OwnAccount()
		gives := givesOwn || slices.Contains(role.Accounts, account)
		if gives && role.Hosts.Selects(host.Token.Name, host.Token.Labels) {
			names = append(names, name)
		}
	}
	sortRoles(c, names)
	return names
}

// sortRoles puts first the roles for which the user needs the fewest approvals, and emergency roles last.
func sortRoles(c *cli.Connection, names []statement.RoleName) {
	approvals := func(name statement.RoleName) int {
		role := c.Policy().Roles[name]
		if role.Emergency {
			return math.MaxInt
		}
		if role.Approvals.None || c.Policy().ActiveEverywhere(c.Person(), name, c.Clock()) {
			return 0
		}
		return policy.Slots(role.Quorum())
	}
	slices.SortFunc(names, func(a, b statement.RoleName) int {
		return cmp.Or(cmp.Compare(approvals(a), approvals(b)), cmp.Compare(a, b))
	})
}
