package ssh

import (
	"context"
	"errors"
	"slices"
	"time"

	"pim-ssh/broker/client"
	"pim-ssh/broker/invite"
	"pim-ssh/cmd/pim-ssh/cli"
)

// learnNewHost asks the brokers about a host that may have enrolled a moment ago: one in a pool, or one that this user
// has added. If it fails, ssh must accept no unknown key for the name, or brokers could get a key accepted by hiding it.
func (a *attempt) learnNewHost(ctx context.Context, d destination) error {
	name := d.hostName()
	added, err := a.SavedLines(invite.Host)
	if err != nil {
		return err
	}
	line, isAdded := added.Load(string(name))
	pool, inPool := a.Policy().PoolOf(string(name))
	if !isAdded && (!inPool || d.port != defaultPort) {
		return nil
	}
	welcome := func(host client.Host) {
		if isAdded && host.Token.Name == name {
			a.Term.Warn("%s has joined with the identity %s; check that pim-hostd join printed the same", name,
				host.Enrolment.Identity.Fingerprint())
			added.Forget(string(name))
		}
	}
	if !errors.Is(a.findHost(d), cli.ErrNo) {
		welcome(a.host)
		return nil
	}
	if err := a.allowQuestions(ctx); err != nil {
		return err
	}
	soon, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	if err := a.Update(soon); err != nil {
		return err
	}
	enrolled, err := a.HostsNamed(ctx, name)
	switch host, isEnrolled := enrolled[name]; {
	case err != nil:
		return err
	case isEnrolled:
		welcome(host)
		return nil
	case inPool:
		return cli.Missing("pim-ssh host list", "pool %s currently has no host named %s", pool, name)
	case a.Clock() >= line.Expires:
		added.Forget(string(name))
	}
	return cli.Missing("run pim-hostd join there; for a first login to do that: ssh -o StrictHostKeyChecking=ask",
		"%s has not joined yet, so ssh accepts only a host key that is in your known_hosts", name)
}

// isAdded reports whether this user has printed a line for the destination, and ssh has not seen that host yet.
func isAdded(env *cli.Env, d destination) bool {
	added, err := env.SavedLines(invite.Host)
	return err == nil && slices.Contains(added.Names(), string(d.hostName()))
}

// knownNames returns the hosts for which ssh runs pim-ssh match.
func knownNames(env *cli.Env, state string) []string {
	added, _ := env.SavedLines(invite.Host) // the caller has the state directory
	return append(client.SeenHostNames(state), added.Names()...)
}

// namesChangedAt returns when knownNames may have changed last; zero before the first host.
func namesChangedAt(env *cli.Env, state string) time.Time {
	added, _ := env.SavedLines(invite.Host)
	return slices.MaxFunc([]time.Time{client.HostsSeenAt(state), added.ChangedAt()}, time.Time.Compare)
}
