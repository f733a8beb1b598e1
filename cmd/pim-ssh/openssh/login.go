package openssh

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Login implements pim-ssh access ssh. It finds or requests a grant for [ACCOUNT@]HOST, and then replaces this process
// with ssh. The rest argument has the user's own options and command for ssh.
func Login(ctx context.Context, env *cli.Env, destination string, rest []string) error {
	account, asked := SplitLogin(destination)
	account = cmp.Or(account, accountIn(rest))
	asked = hostaddr.Canonical(asked)
	repairShell(ctx, env)
	entry := hostEntryOf(ctx, asked, rest)
	var preferred statement.Account
	if account == "" {
		preferred = statement.Account(entry.account(ctx, rest))
	}

	a, err := newAttempt(env, sshProcess{os.Getpid(), append([]string{destination}, rest...)}, true)
	if err != nil {
		return err
	}
	id, err := a.confirmed(ctx, func() (identity, error) {
		if preferred != "" && a.mayLogIn(entry, preferred) {
			id, err := a.identityFor(ctx, entry, preferred)
			if kind := broker.KindOf(err); kind != broker.Missing && kind != broker.Unavailable {
				return id, err
			}
		}
		return a.identityFor(ctx, entry, statement.Account(account))
	})
	if err != nil {
		return err
	}

	options := a.offer(id)
	if id.grant == nil {
		options = a.withoutGrants(ctx)
	}
	options = append(options, stayInProfile(env, a.host.Token.Name)...)
	// We normally give ssh the host's keys in a known_hosts file, but two cases need KnownHostsCommand. One is a login
	// without a grant, where nothing else would notice that the host's keys have changed. The other is a user who has
	// set their own KnownHostsCommand, which ours must override.
	knownHosts, err := a.logins.knownHostsOption(ctx, a.host, id.grant == nil || entry.hasKnownHostsCommand)
	if err != nil {
		return err
	}

	if entry.port != "" && entry.port == hostEntryOf(ctx, probeHost, nil).port {
		// A dummy host gets the same port, so this is the user's default for all hosts. Ignore it, and use the port
		// that the host enrolled with.
		entry.port = ""
	}
	args := sshArguments(entry, a.host, id.account, knownHosts, options)
	UpdateHostList(env)
	os.Setenv(preparedSSH, strconv.Itoa(a.ssh.pid))
	return cli.Exec("ssh", "install the OpenSSH client; on Debian: apt install openssh-client", append(args, rest...))
}

// SplitLogin splits [ACCOUNT@]HOST at the last @, as ssh does.
func SplitLogin(destination string) (account, host string) {
	at := strings.LastIndex(destination, "@")
	return destination[:max(at, 0)], destination[at+1:]
}

// mayLogIn reports whether it is worth looking for a grant for this account. It returns false if the saved policy and
// host show that no role gives access to the account, which saves a call to the brokers.
func (a *attempt) mayLogIn(entry hostEntry, account statement.Account) bool {
	_, err := a.offlineIdentity(entry, account)
	return err == nil || a.host.Token.Name == "" || a.hasRole(account)
}

// identityFor tries the local certificates, then the brokers. If account is "", it is chosen from the grants.
func (a *attempt) identityFor(ctx context.Context, entry hostEntry, account statement.Account) (identity, error) {
	id, err := a.offlineIdentity(entry, account)
	if err != nil {
		return a.onlineIdentity(ctx, entry, account)
	}
	if id.grant == nil {
		return a.ownIdentity(ctx, id.account)
	}
	return id, nil
}

// offlineIdentity uses only the saved host, grant and certificate, which were verified earlier. This keeps an active
// grant working when all brokers are down.
func (a *attempt) offlineIdentity(entry hostEntry, account statement.Account) (_ identity, err error) {
	for _, name := range entry.names {
		known, _ := a.KnownHosts(name) // Ignore the error. The host is then not found below, and the caller asks the brokers instead.
		if a.host, err = cli.FindHost(known, name); err == nil {
			return savedIdentity(a.Connection, a.host, account)
		}
	}
	return identity{}, err
}

// onlineIdentity fetches the host and the user's grants from the brokers.
func (a *attempt) onlineIdentity(ctx context.Context, entry hostEntry, account statement.Account) (identity, error) {
	err := a.allowQuestions(ctx)
	if err == nil {
		err = a.update(ctx, time.Minute)
	}
	if err == nil {
		a.host, err = entry.fetch(ctx, a.Connection)
	}
	if err != nil {
		return identity{}, err
	}
	return collectIdentity(ctx, a.Connection, a.host, account)
}

// fetch asks the brokers for the enrolled host that the entry means.
func (e hostEntry) fetch(ctx context.Context, c *cli.Connection) (client.Host, error) {
	found, err := c.FindHosts(ctx, api.HostFilter{AnswersTo: e.names})
	if err != nil {
		return client.Host{}, err
	}
	for _, name := range e.names {
		if host, err := cli.FindHost(found.Hosts, name); err == nil {
			return host, nil
		}
	}
	asked := e.names[0]
	return client.Host{}, cmp.Or(c.CheckNotRemoved(asked), cli.NotEnrolled(asked, c.SimilarHosts(ctx, asked)))
}

// addressOf returns the address that ssh should connect to, without a port.
func (e hostEntry) addressOf(host client.Host) string {
	address, _ := cli.HostAddress(host)
	if e.hostName != string(host.Token.Name) {
		return cmp.Or(e.hostName, address)
	}
	return address
}

// sshArguments returns the arguments that give ssh the host's address, its keys and the credentials to offer. Order
// matters, because ssh uses the first value of each option.
func sshArguments(entry hostEntry, host client.Host, account statement.Account, knownHosts string, offer []string) []string {
	_, port := cli.HostAddress(host)
	options := slices.Concat([]string{knownHosts}, strictHostKeys, offer, []string{"UserKnownHostsFile /dev/null",
		"GlobalKnownHostsFile /dev/null", "HostKeyAlias " + string(host.Token.Name), "HostName " + entry.addressOf(host)})

	var args []string
	for _, option := range options {
		args = append(args, "-o", option)
	}
	if port != "" && entry.port == "" {
		args = append(args, "-p", port)
	}

	name := string(host.Token.Name)
	if entry.hostName != "" || entry.port != "" {
		name = entry.typed
	}
	return append(args, fmt.Sprintf("%s@%s", account, name))
}

// knownHostsCommand makes ssh ask this program for a host's keys.
func knownHostsCommand(program string) string {
	return "KnownHostsCommand " + quotePath(program) + " known-hosts %H --offered %K"
}

// strictHostKeys are the options that stop ssh from accepting or learning other host keys.
var strictHostKeys = []string{"StrictHostKeyChecking yes", "UpdateHostKeys no", "VerifyHostKeyDNS no"}

// quotePath writes a path as one word of ssh_config(5).
func quotePath(path string) string { return `"` + filepath.ToSlash(path) + `"` }
