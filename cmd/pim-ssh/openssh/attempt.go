package openssh

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// attempt holds the state of a login that is being prepared, for plain ssh or for pim-ssh access ssh.
type attempt struct {
	*cli.Connection
	ssh    sshProcess
	logins logins
	host   client.Host // zero until the host is found
	// mayAsk is true if allowQuestions should try to enable prompts. That method clears it, so that it checks ssh's
	// BatchMode setting only once.
	mayAsk  bool
	wasSlow bool // another login in the last minute found the brokers slow
}

// newAttempt returns an attempt whose prompts are disabled until allowQuestions is called.
func newAttempt(env *cli.Env, ssh sshProcess, mayAsk bool) (*attempt, error) {
	a := &attempt{ssh: ssh, mayAsk: mayAsk && !env.NoInput}
	env.NoInput = true
	env.OpenTerminal()
	var err error
	if a.logins, err = loginsOf(env); err != nil {
		return nil, err
	}
	a.wasSlow = a.logins.isYounger(slowFile, loginFileLife)
	a.Connection, err = env.Offline()
	return a, err
}

// attemptOf calls newAttempt for pim-ssh match and pim-ssh known-hosts, which are run by ssh. It allows prompts only if
// stderr is a terminal. Otherwise a program such as Ansible or an editor is probably running ssh, and nobody would see
// a prompt.
func attemptOf(env *cli.Env, caller sshProcess) (*attempt, error) {
	return newAttempt(env, caller, caller.args != nil && term.IsTerminal(env.Stderr))
}

// allowQuestions enables prompts for a reason, passphrase or PIN, unless ssh's BatchMode option is on. Reading that
// option means running ssh -G, which takes time. So this is not called for a login that already has a certificate.
func (a *attempt) allowQuestions(ctx context.Context) error {
	if !a.mayAsk {
		return nil
	}
	a.mayAsk = false
	if settings, _ := askSSH(ctx, a.ssh.args...); settings.first("batchmode") != "no" {
		return nil
	}

	a.NoInput = false
	a.OpenTerminal()
	c, err := a.Offline()
	if err == nil {
		a.Connection = c
	}
	return err
}

// update fetches newer policy revisions and reloads the host, whose labels or addresses they may have changed.
func (a *attempt) update(ctx context.Context, timeout time.Duration) error {
	soon, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := a.Update(soon)
	if name := a.host.Token.Name; name != "" {
		known, _ := a.KnownHosts(string(name)) // on error, keep the current a.host
		if host, isKnown := known[name]; isKnown {
			a.host = host
		}
	}
	return err
}

// updateBriefly fetches newer policy revisions with a short timeout. It is for logins that may need no grant, and so
// must not wait long.
func (a *attempt) updateBriefly(ctx context.Context) (answered bool) {
	if a.wasSlow {
		return false
	}
	err := a.update(ctx, newsTimeout)
	if err != nil {
		_ = a.logins.note(slowFile) // Remember that the brokers are slow. If that fails, the next login just waits for them again.
	}
	return err == nil
}

// fetchHosts asks the brokers for the hosts that have any of the given names or addresses.
func (a *attempt) fetchHosts(ctx context.Context, names ...string) (map[statement.HostName]client.Host, error) {
	if err := a.allowQuestions(ctx); err != nil {
		return nil, err
	}
	if err := a.update(ctx, brokerTimeout); err != nil {
		return nil, err
	}
	found, err := a.FindHosts(ctx, api.HostFilter{AnswersTo: names})
	return found.Hosts, err
}

// maxChoices limits the retries in attempt.confirmed, which starts again each time the brokers report a change.
const maxChoices = 16

// confirmed picks a login identity with choose(), and checks it with the brokers. If they report a change to the grant,
// the policy or the host, it picks again.
func (a *attempt) confirmed(ctx context.Context, choose func() (identity, error)) (identity, error) {
	a.offerRenewal(ctx)
	for range maxChoices {
		id, err := choose()
		if err == nil && id.grant == nil && a.takeHostNews(ctx) {
			continue
		}
		if err != nil || id.grant == nil {
			return id, err
		}

		changed, err := a.takeNews(ctx, id)
		if err != nil {
			return identity{}, err
		}
		if changed {
			continue
		}

		if hasOption(a.ssh.args, tunnelOption()) && !slices.Contains(id.grant.Permit, policy.PortForwarding) {
			a.warn("the role %s does not permit port forwarding, so the host will refuse this tunnel; "+
				"use a role that has permit: [port-forwarding]", id.grant.Role)
		}
		return id, nil
	}
	return identity{}, cli.Missing("pim-ssh status", "the brokers report that all grants for this login have ended")
}

// takeNews asks the brokers about an identity's grants and updates the local state. It reports whether anything
// changed.
func (a *attempt) takeNews(ctx context.Context, id identity) (changed bool, err error) {
	news, answered := a.askBrokers(ctx, *id.grant)
	if !answered {
		return false, nil
	}

	if ended, err := a.takeEnd(*id.grant, news); ended {
		return true, err
	}
	if a.takePolicy(ctx, news) || a.takeHost(ctx, news) {
		return true, nil
	}
	a.takeHostList(ctx, news)

	if id.spare != nil && !a.logins.isYounger(slowFile, loginFileLife) {
		if news, answered := a.askBrokers(ctx, *id.spare.grant); answered {
			if ended, err := a.takeEnd(*id.spare.grant, news); ended {
				return true, err
			}
		}
	}

	if r := news.Refusal; r.What != "" {
		a.warn("%s may refuse this login: %s; %s", a.host.Token.Name, r.What, whomToAsk(r.Next))
	}
	return false, nil
}

// whomToAsk takes the fix that a host suggests for a problem, and prefixes it with "ask an operator to try this on the
// host". A fix that already starts with "ask" is returned unchanged.
func whomToAsk(next string) string {
	if strings.HasPrefix(next, "ask ") {
		return next
	}
	return "ask an operator to try this on the host: " + next
}

// takeEnd removes a grant's certificate if the brokers report that the grant has ended. The report is not verified,
// because it can only take access away.
func (a *attempt) takeEnd(grant broker.Grant, news api.Login) (ended bool, err error) {
	switch id := cli.ShortID(grant.ID); {
	case news.Phase == "":
		a.warn("the brokers no longer know %s: it ended more than an hour ago, or they were restored from a backup", id)
	case news.Restored:
		a.warn("%s has ended: the brokers were restored from a backup, which ends all earlier grants", id)
	case news.Phase == broker.PhaseRevoked, news.Phase == broker.PhaseReturned:
		a.warn("%s was %s; for details, run: pim-ssh show %[1]s", id, cli.PlainState(string(news.Phase)))
	// The brokers say that the grant has expired. Keep the certificate anyway, because the host goes by its own clock
	// and may still accept it.
	case news.Phase == broker.PhaseLapsed:
		a.warn("%s has expired according to the brokers' clock; check this machine's clock", id)
		return false, nil
	default:
		return false, nil
	}
	return true, a.Grants.Remove(grant.Stem)
}

// takeHostNews asks the brokers whether the host or the policy has changed. It is for a login that uses no grant.
//
// The query is not signed with the user's key, and brokers answer an unsigned query only if it names a grant. So
// takeHostNews borrows any locally saved grant for this host. If there is none, it skips the query.
func (a *attempt) takeHostNews(ctx context.Context) (changed bool) {
	saved, _ := a.Grants.Saved() // Ignore the error. The login then goes ahead with what this computer already knows about the host.
	at := slices.IndexFunc(saved,
		func(r client.Request) bool { return covers(*r.Grant, a.host) })
	if at < 0 {
		return false
	}
	news, answered := a.askBrokers(ctx, *saved[at].Grant)
	if !answered || news.Phase == "" {
		return false
	}
	defer a.takeHostList(ctx, news)
	return a.takePolicy(ctx, news) || a.takeHost(ctx, news)
}

// takeHostList fetches the list of hosts if the brokers report that it has changed. That is how plain ssh learns of a
// host that a colleague has added, because ssh runs pim-ssh only for hosts that it knows.
func (a *attempt) takeHostList(ctx context.Context, news api.Login) {
	state, err := a.StateDir()
	if err != nil || news.Hosts.IsZero() || news.Hosts == hoststore.ReadProgress(state).Version {
		return
	}
	soon, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	a.LearnHosts(soon)
}

// takePolicy updates the local policy if the brokers report a newer revision. That matters for a login, because the
// revision may change the certificate authority or no longer allow the grant.
func (a *attempt) takePolicy(ctx context.Context, news api.Login) (changed bool) {
	before := a.Chain().Ref()
	if news.Policy.Revision <= before.Revision {
		return false
	}
	if err := a.update(ctx, brokerTimeout); err != nil {
		a.warn("cannot fetch policy revision %d: %s", news.Policy.Revision, err)
	}
	return a.Chain().Ref() != before
}

// takeHost fetches the host again if the brokers report that it was removed, was re-enrolled or has new keys.
func (a *attempt) takeHost(ctx context.Context, news api.Login) (changed bool) {
	name := a.host.Token.Name
	token := a.host.Enrolment.Token.Hash()
	hasSameKeys := news.HostKeys.IsZero() || news.HostKeys == api.HashOfKeys(a.host.Keys)
	if news.Token == token && hasSameKeys {
		return false
	}

	err := a.allowQuestions(ctx)
	enrolled, errHosts := a.HostsNamed(ctx, name)
	if err = cmp.Or(err, errHosts); err != nil {
		a.warn("the brokers report that %s was removed or has changed, but the host list could not be fetched: "+
			"%s; try: pim-ssh status", name, cli.Cause(err))
		return false
	}

	host, is := enrolled[name]
	if !is {
		a.warn("%s is no longer enrolled", name)
		// The brokers no longer list the host, but that alone does not make us forget it. Fall back to the locally
		// saved copy, which is deleted only if an operator has signed the host's removal.
		known, _ := a.KnownHosts(string(name))
		host = known[name]
	}
	return host.Enrolment.Token.Hash() != token || !slices.Equal(host.Keys, a.host.Keys)
}

// A login that already has a certificate still asks the brokers for changes, but waits at most newsTimeout. If they
// take longer than slowNews, the login creates the marker file slowFile. Logins in the next minute see the marker and
// skip the brokers.
const (
	newsTimeout = 1500 * time.Millisecond // long enough to try a second broker, which the client does after 1 s
	slowNews    = 500 * time.Millisecond
	slowFile    = "brokers-are-slow"
)

func (a *attempt) askBrokers(ctx context.Context, grant broker.Grant) (news api.Login, answered bool) {
	if a.wasSlow {
		return api.Login{}, false
	}
	soon, cancel := context.WithTimeout(ctx, newsTimeout)
	defer cancel()
	begun := a.Now()
	news, err := a.Login(soon, grant, a.host.Token.Name)
	if a.Now().Sub(begun) > slowNews {
		_ = a.logins.note(slowFile) // Remember that the brokers are slow. If that fails, the next login just waits for them again.
	}
	return news, err == nil
}

// warn prints a warning with the prefix "pim-ssh:", to tell it apart from ssh's own messages.
func (a *attempt) warn(format string, args ...any) {
	a.Term.Warn("%s %s", term.Bad("pim-ssh:"), fmt.Sprintf(format, args...))
}
