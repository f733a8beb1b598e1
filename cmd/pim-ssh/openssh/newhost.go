package openssh

import (
	"context"
	"slices"
	"time"

	"pim-ssh/broker/client"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/cmd/pim-ssh/cli"
)

// learnNewHost fetches a host from the brokers if we have no saved copy of it, but expect it to be enrolled. There are
// three such cases: its name belongs to a host pool, this user has just run "host add" for it, or its saved copy was
// lost.
//
// Even if the brokers do not return the host, ssh must reject unknown keys for it. Otherwise a dishonest broker could
// hide the host, and ssh might accept an impostor's key.
func (a *attempt) learnNewHost(ctx context.Context, d destination) error {
	name := d.hostName()
	added, err := a.SavedJoinCodes(invite.Host)
	if err != nil {
		return err
	}

	asked := d.savedAs(added)
	line, isAdded := added.Load(asked)
	pool, inPool := a.Policy().PoolOf(string(name))
	if !isAdded && (!inPool || d.port != DefaultPort) {
		return a.recoverHost(ctx, d.address())
	}

	welcome := func(host client.Host) {
		if _, isNew := added.Load(string(host.Token.Name)); isNew {
			a.Term.Warn("%s has joined with the identity %s; check that pim-hostd join printed the same", host.Token.Name,
				host.Enrolment.Identity.Fingerprint())
			added.Forget(string(host.Token.Name))
			for _, address := range host.Token.Addresses {
				added.Forget(cli.AddressKey(address))
			}
		}
	}
	if a.findHost(d) == nil {
		welcome(a.host)
		return nil
	}

	enrolled, err := a.fetchHosts(ctx, hostaddr.Canonical(asked))
	host, isEnrolled := enrolled[name]
	if !isEnrolled {
		host, isEnrolled = d.find(enrolled)
	}
	switch {
	case err != nil:
		return err
	case isEnrolled:
		welcome(host)
		return nil
	case inPool:
		return cli.Missing("pim-ssh host list", "pool %s currently has no host named %s", pool, name)
	case a.Clock() >= line.Expires:
		added.Forget(asked)
	}
	return cli.Missing("run pim-hostd join there; for a first login to do that: ssh -o StrictHostKeyChecking=ask",
		"%s has not joined yet, so ssh accepts only a host key that is in your known_hosts", name)
}

// recoverHost fetches a host again if its saved copy is lost or damaged.
func (a *attempt) recoverHost(ctx context.Context, address string) error {
	known, err := a.KnownHosts(address)
	if len(known) > 0 {
		return nil
	}
	hasAddress := func(host hoststore.Summary) bool { return slices.Contains(host.Names, hostaddr.Normalize(address)) }
	if err == nil && !slices.ContainsFunc(a.SavedHosts(""), hasAddress) && !isLost(a.Env, address) {
		return nil // Nothing is damaged or lost. The host is missing because an operator removed it, so there is nothing to recover.
	}
	enrolled, err := a.fetchHosts(ctx, address)
	if err != nil || len(enrolled) > 0 {
		return err
	}
	return cli.Missing("pim-ssh login --setup", "ssh's configuration lists %s as enrolled, but the brokers do not", address)
}

// isAdded reports whether this user has run "pim-ssh host add" for the destination, and has not connected to the new
// host since it joined.
func isAdded(env *cli.Env, d destination) bool {
	added, err := env.SavedJoinCodes(invite.Host)
	return err == nil && slices.Contains(added.Names(), d.savedAs(added))
}

// savedAs returns the key for looking up the destination among the join codes that "pim-ssh host add" has saved. That
// is its address if a code is saved under the address, and otherwise its host name.
func (d destination) savedAs(added cli.SavedJoinCodes) string {
	if key := cli.AddressKey(d.address()); slices.Contains(added.Names(), key) {
		return key
	}
	return string(d.hostName())
}

// knownNames returns the hosts for which ssh runs pim-ssh match.
func knownNames(env *cli.Env, state string) []string {
	// Ignore the error. SavedJoinCodes fails only if there is no state directory, and the caller has already found one.
	added, _ := env.SavedJoinCodes(invite.Host)
	return append(client.SeenHostNames(state), added.Names()...)
}

// namesChangedAt returns the last modification time of the files that knownNames reads, or zero if there are none yet.
func namesChangedAt(env *cli.Env, state string) time.Time {
	added, _ := env.SavedJoinCodes(invite.Host)
	return slices.MaxFunc([]time.Time{client.HostsSeenAt(state), added.ChangedAt()}, time.Time.Compare)
}
