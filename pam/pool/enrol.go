package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/poolenrol"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/pool/trustroot"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/link"
)

// Settings is the "pool" section of host.yaml.
type Settings struct {
	Name         statement.PoolName
	Chain        string // the path of the signed policy file
	Key          string // the path of a provisioning key; an alternative to TokenCommand
	TokenCommand string // a command that prints the identity provider's token
	Address      string // the address for users' ssh; by default, the machine's own address in the pool's networks
	KeyType      statement.KeyType
}

// Machine holds what an enrolment needs from this machine.
type Machine struct {
	Settings
	AgentDir  *storage.AgentDir
	RunDir    string // where a failed renewal is noted
	Uplink    link.Uplink
	Broker    string // if set, the host:port to dial instead of the broker addresses in the policy
	ID        statement.Hash
	Hostname  string
	Addresses func() []netip.Addr
	HostKeys  func(context.Context) ([]statement.Key, error)
	// Start lets the caller start the agent. It is called during the first enrolment, after the new token has been
	// saved but before the token is sent to the brokers.
	Start  func(context.Context) error
	Clock  clock.Clock
	Random io.Reader
	Log    *slog.Logger
}

// Pauses between attempts of a first enrolment.
const (
	firstPause = time.Second
	lastPause  = time.Minute
)

// renewAfter is the age at which a host replaces its token from the identity provider. Users verify the host by that
// token, which stops working once the provider rotates its signing key.
const renewAfter = statement.Day / 2

// imageHint tells the user what to do on a clone of an enrolled machine.
const imageHint = "its image was created from an enrolled machine: see POOLS in pim-hostd(8); to keep this machine, run: " +
	"pim-hostd join CODE --replace"

// Enrol enrols this machine in its pool, and returns once the brokers have accepted or refused it. It keeps retrying
// while the network, the brokers or the identity provider are unavailable.
//
// On a machine that is already enrolled, Enrol only renews the token, if a renewal is due or renew is set. A failed
// renewal is not retried, and leaves the host unchanged.
func (m *Machine) Enrol(ctx context.Context, renew bool) error {
	pauses := backoff.Pauses{First: firstPause, Max: lastPause}
	for {
		first := !m.AgentDir.Has(storage.EnrolledFile)
		err := m.attempt(ctx, first, renew)
		if !first || broker.KindOf(err) != broker.Unavailable {
			return err
		}
		m.Log.Warn("cannot enrol in the pool yet; retrying", "pool", m.Name, "error", err)
		if !m.Clock.Sleep(ctx, pauses.Next()) {
			return err
		}
	}
}

func (m *Machine) attempt(ctx context.Context, first, renew bool) error {
	held, chain, err := m.load()
	if err != nil {
		return err
	}
	if first {
		return m.enrolFirst(ctx, held, chain)
	}
	if renew || m.isDue(held, chain) {
		err = m.renew(ctx, held, chain)
	}
	m.noteRenewal(held, chain, err)
	return err
}

func (m *Machine) enrolFirst(ctx context.Context, held storage.Enrolment, chain policy.Chain) error {
	chain, unreached := trustroot.ForFirstEnrolment(ctx, m.open, chain)
	if unreached != nil && held.Identity != nil {
		return unreached
	}

	// Create a new token on every attempt instead of reusing the saved token. That token's timestamp may be wrong,
	// because it came from this machine's clock and no broker has checked it yet.
	file, err := m.newToken(ctx, chain, broker.Host{})
	if err != nil {
		// If the brokers were unreachable, report that instead. Our policy may be out of date, and a newer revision may
		// allow this machine to enrol.
		return cmp.Or(unreached, err)
	}
	if held, err = m.saveFirst(held, file); err != nil {
		return err
	}

	if err := m.Start(ctx); err != nil {
		return err
	}
	return m.submit(ctx, held, chain)
}

// load returns this machine's enrolment and its policy. If it is not enrolled, the policy comes from the signed policy
// file.
func (m *Machine) load() (storage.Enrolment, policy.Chain, error) {
	held, err := m.AgentDir.LoadEnrolment()
	if errors.Is(err, storage.ErrNotEnrolled) {
		chain, err := trustroot.FromImage(m.Chain, m.Clock.Now())
		return storage.Enrolment{}, chain, err
	}

	switch {
	case err != nil:
	case m.AgentDir.CheckMachine(m.ID) != nil:
		err = fmt.Errorf("this machine has the state directory of host %s, which has a different machine-id; %s", held.Host.Name, imageHint)
	case held.TokenBody.Pool != m.Name:
		err = fmt.Errorf("this machine is already enrolled as %s, which is not in pool %s: remove pool from "+
			"host.yaml, or replace the machine",
			held.Host.Name, m.Name)
	case m.AgentDir.Has(storage.RemovalFile):
		err = fmt.Errorf("an operator removed host %s, so it cannot enrol again: replace the machine", held.Host.Name)
	}
	if err != nil {
		return storage.Enrolment{}, policy.Chain{}, err
	}

	chain, _, err := m.AgentDir.Policy()
	return held, chain, err
}

// isDue reports whether a host needs a new token.
func (m *Machine) isDue(held storage.Enrolment, chain policy.Chain) bool {
	token := held.TokenBody
	doc := chain.Current()
	pool := doc.Pools[m.Name]
	if address, err := m.addressIn(pool); err != nil || address != token.Addresses[0] {
		return true
	}
	if m.AgentDir.Has(storage.UnknownHostFile) || poolenrol.CheckMember(doc, token, held.TokenSigner) != nil {
		return true
	}
	if m.mayBeLostByRestore(token) {
		return true
	}

	if pool.By == "" {
		return false
	}
	age := m.Clock.Now().Sub(token.Created)
	return age >= renewAfter || age < 0
}

// mayBeLostByRestore reports whether the brokers were restored from a backup after this token was created. If so, they
// may have only an older token, possibly with an outdated address for this host.
//
// It returns false for the host's initial token, which needs no renewal in that case. Brokers that have lost it do not
// know the host at all, and the agent then repeats the enrolment by itself.
func (m *Machine) mayBeLostByRestore(token statement.HostToken) bool {
	restore, _ := m.AgentDir.LoadEpoch() // the agent repairs a damaged file
	isRenewal := token.Admitted != 0
	// Ignore a restore that is dated in the future. Every new token would be older than it, so the host would renew
	// again and again.
	isInThePast := restore.Created < m.Clock.Now()
	return isRenewal && isInThePast && token.Created <= restore.Created
}

// saveFirst saves the initial token before the brokers have accepted it. The machine can then enforce grants and allow
// break-glass even while the brokers are down.
func (m *Machine) saveFirst(held storage.Enrolment, file tokenFile) (storage.Enrolment, error) {
	var err error
	if held.Identity == nil {
		_, err = m.AgentDir.Enrol(file.data, m.ID, m.KeyType, m.Random)
	} else {
		err = m.AgentDir.ReplaceToken(file.data)
	}
	if err != nil {
		return storage.Enrolment{}, err
	}
	return m.AgentDir.LoadEnrolment()
}

// renew gets a new token, and saves it only after the brokers have accepted it. The previous token thus stays
// available, in case the brokers drop the host meanwhile and it has to enrol again.
func (m *Machine) renew(ctx context.Context, held storage.Enrolment, chain policy.Chain) error {
	chain, err := trustroot.ForRenewal(ctx, m.open, chain)
	if err != nil {
		return err
	}

	file, err := m.newToken(ctx, chain, held.Host)
	if err != nil {
		return err
	}
	if file.Name != held.Host.Name {
		return fmt.Errorf("this machine is enrolled as %s, but the cloud's token names it %s; either the pool's settings "+
			"changed, or %s", held.Host.Name, file.Name, imageHint)
	}

	held.Token = file.Token
	held.Secret = file.Secret
	held.Chain = chain
	if err := m.submit(ctx, held, chain); err != nil {
		return err
	}
	return m.AgentDir.ReplaceToken(file.data)
}
