package ssh

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hosts"
	"pim-ssh/cmd/pim-ssh/keys"
)

// Command is pim-ssh ssh.
func Command(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ssh [ACCOUNT@]HOST [SSH-ARGUMENTS…]",
		Short: "ssh to a host under a live grant",
		Long: "Finds the live grant for ACCOUNT on HOST, makes sure that ssh finds its certificate, and becomes\n" +
			"ssh, which checks the host's key against the one that operators signed for. ssh's own options go\n" +
			"before or after the host. Plain ssh works too once the certificate is in the ssh-agent.",
		Example: "  pim-ssh ssh postgres@db1\n  pim-ssh ssh postgres@db1 -v -- psql -l\n" +
			"  rsync -e 'pim-ssh ssh' dump.sql postgres@db1:",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.Usage("pim-ssh ssh postgres@db1", "name a host")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return login(cmd.Context(), env, args[0], args[1:])
		},
	}
	cmd.Flags().SetInterspersed(false)
	return cmd
}

func login(ctx context.Context, env *cli.Env, destination string, rest []string) error {
	account, asked, named := strings.Cut(destination, "@")
	if !named {
		account, asked = accountIn(rest), destination
	}
	c, err := env.Offline()
	if err != nil {
		return err
	}
	args, err := offlineArguments(c, asked, statement.Account(account))
	if err != nil {
		args, err = onlineArguments(ctx, env, asked, statement.Account(account))
	}
	if err != nil {
		return err
	}
	return cli.Exec("ssh", "apt install openssh-client", append(args, rest...))
}

// offlineArguments returns ssh's arguments without asking a broker, where host, grant and certificate were all verified
// before. So an open window works with every broker dead. The host knows whether the grant was revoked meanwhile.
func offlineArguments(c *cli.Connection, asked string, account statement.Account) ([]string, error) {
	known, err := c.KnownHosts(asked)
	if err != nil {
		return nil, err
	}
	host, err := hosts.Find(known, asked)
	if err != nil {
		return nil, err
	}
	live, err := c.Grants.Saved()
	if err != nil {
		return nil, err
	}
	if len(live) == 0 && account == "" {
		return nil, errNoCertificate
	}
	r, account, err := chooseGrant(c, live, host, account)
	if err != nil || r == nil {
		return sshArguments(c, host, identity{account: account}, err)
	}
	certificate, where := c.Grants.Certificate(*r.Grant)
	if certificate == nil {
		return nil, errNoCertificate
	}
	return sshArguments(c, host, identity{account, certificate, where}, nil)
}

var errNoCertificate = errors.New("there is no certificate here")

// onlineArguments returns ssh's arguments by what brokers show now.
func onlineArguments(ctx context.Context, env *cli.Env, asked string, account statement.Account) ([]string, error) {
	c, err := env.Connect(ctx)
	if err != nil {
		return nil, err
	}
	enrolled, err := c.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	host, err := hosts.Find(enrolled, asked)
	if err != nil {
		return nil, err
	}
	live, err := OwnGrants(ctx, c)
	if err != nil {
		return nil, err
	}
	r, account, err := chooseGrant(c, live, host, account)
	if err != nil || r == nil {
		return sshArguments(c, host, identity{account: account}, err)
	}
	certificate, where, err := certificateFor(ctx, c, *r)
	return sshArguments(c, host, identity{account, certificate, where}, err)
}

// identity is an account on a host, with the certificate for it. The person's own account needs none.
type identity struct {
	account     statement.Account
	certificate *ssh.Certificate
	where       string
}

// chooseGrant finds the live grant that lets the person log in on the host. It returns none for their own account.
func chooseGrant(c *cli.Connection, live []client.Request, host client.Host,
	account statement.Account) (*client.Request, statement.Account, error) {
	own := c.Policy().People[c.Person()].Account
	now := c.Clock()
	here := slices.DeleteFunc(live, func(r client.Request) bool {
		phase := r.Grant.Phase(now)
		return !slices.Contains(r.Grant.Hosts, host.Token.Name) || phase != broker.PhaseActive &&
			phase != broker.PhaseWaiting
	})
	if account == "" {
		var err error
		if account, err = onlyAccount(here, own, host.Token.Name); err != nil {
			return nil, "", err
		}
	}
	if account == own {
		return nil, own, nil
	}
	for _, r := range here {
		if !slices.Contains(r.Grant.Accounts, account) {
			continue
		}
		if r.Grant.Phase(now) == broker.PhaseActive {
			return &r, account, nil
		}
		c.Term.Warn("%s starts %s", cli.ShortID(r.GrantID()), cli.Time(r.Grant.From, now))
	}
	return nil, "", cli.Missing(requestFor(c, host, account), "no live grant lets you log in as %s on %s", account,
		host.Token.Name)
}

func certificateFor(ctx context.Context, c *cli.Connection, r client.Request) (*ssh.Certificate, string, error) {
	if certificate, where := c.Grants.Certificate(*r.Grant); certificate != nil {
		return certificate, where, nil
	}
	r, err := c.Grant(ctx, string(r.GrantID()))
	if err != nil {
		return nil, "", err
	}
	return Collect(ctx, c, r)
}

// onlyAccount returns the one account that the live grants on the host open, or the person's own when they open none.
func onlyAccount(here []client.Request, own statement.Account, host statement.HostName) (statement.Account, error) {
	var opened []statement.Account
	for _, r := range here {
		opened = append(opened, r.Grant.Accounts...)
	}
	slices.Sort(opened)
	opened = slices.Compact(opened)
	switch len(opened) {
	case 0:
		return own, nil
	case 1:
		return opened[0], nil
	}
	return "", cli.Usage(fmt.Sprintf("pim-ssh ssh %s@%s", opened[0], host),
		"your grants open several accounts on %s: %s", host, cli.List(opened))
}

// requestFor returns the request that would open an account, when there is a role for it.
func requestFor(c *cli.Connection, host client.Host, account statement.Account) string {
	doc := c.Policy()
	for _, name := range cli.RoleNames(doc) {
		role := doc.Roles[statement.RoleName(name)]
		if opens(role, host, account) && doc.Eligible(c.Person(), statement.RoleName(name)) {
			return fmt.Sprintf("pim-ssh request %s@%s --for %s --why …", name, host.Token.Name,
				cli.Duration(role.Default))
		}
	}
	return "pim-ssh roles"
}

func opens(role policy.Role, host client.Host, account statement.Account) bool {
	return slices.Contains(role.Accounts, account) && role.Hosts.Selects(host.Token.Name, host.Token.Labels)
}

// sshArguments tells ssh where the host is, which command knows its key, and the one identity to use.
func sshArguments(c *cli.Connection, host client.Host, id identity, err error) ([]string, error) {
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	address, port := hosts.Address(host)
	args := []string{
		"-o", fmt.Sprintf("KnownHostsCommand=%q known-hosts %%H", self),
		"-o", "UserKnownHostsFile=/dev/null", "-o", "GlobalKnownHostsFile=/dev/null", "-o", "StrictHostKeyChecking=yes",
		"-o", "UpdateHostKeys=no", "-o", "VerifyHostKeyDNS=no",
		"-o", "HostKeyAlias=" + string(host.Token.Name), "-o", "HostName=" + address,
	}
	if port != "" {
		args = append(args, "-p", port)
	}
	if id.certificate != nil {
		more, err := identityArguments(c, id)
		if err != nil {
			return nil, err
		}
		args = append(args, more...)
	}
	return append(args, fmt.Sprintf("%s@%s", id.account, host.Token.Name)), nil
}

// identityArguments make ssh offer one certificate and nothing else. For a key in the ssh-agent a file names it by its
// public half.
func identityArguments(c *cli.Connection, id identity) ([]string, error) {
	if id.where != keys.InAgent {
		return []string{"-o", "IdentitiesOnly=yes", "-o", "IdentityAgent=none", "-i", id.where, "-o",
			"CertificateFile=" + id.where + keys.CertificateSuffix}, nil
	}
	stem, err := broker.ParsePrincipal(id.certificate.ValidPrincipals[0])
	if err != nil {
		return nil, err
	}
	path, err := c.Grants.KeyPath(stem)
	if err != nil {
		return nil, err
	}
	public := path + keys.CertificateSuffix
	if err := cli.WriteFile(public, ssh.MarshalAuthorizedKey(id.certificate), 0o600); err != nil {
		return nil, err
	}
	// with CertificateFile ssh would look for the key in a file first
	return []string{"-o", "IdentitiesOnly=yes", "-i", public}, nil
}

// OwnGrants returns the person's waiting and active grants.
func OwnGrants(ctx context.Context, c *cli.Connection) ([]client.Request, error) {
	all, err := AllGrants(ctx, c)
	return slices.DeleteFunc(all, func(r client.Request) bool { return r.Person != c.Person() }), err
}

// AllGrants returns the waiting and active grants that concern the person.
func AllGrants(ctx context.Context, c *cli.Connection) ([]client.Request, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	views, err := brokers.Grants(ctx)
	var found []client.Request
	for _, view := range views {
		if r, err := c.VerifyDossier(view.Dossier); err == nil && r.Grant != nil {
			found = append(found, r)
		}
	}
	return found, err
}
