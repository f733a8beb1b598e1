package join

import (
	"bytes"
	"cmp"
	"context"
	"net/netip"
	"os"
	"reflect"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/pool"
	"pim-ssh/pam/storage"
)

// Replacement is what Replace needs to know about the machine.
type Replacement struct {
	RunDir      string // the agent's run directory
	IsEnforcing bool
	// Confirm is called before the enrolment of an enforcing host is replaced, to ask root for confirmation. If it
	// returns an error, the replacement is cancelled.
	Confirm func(next *storage.AgentDir) error

	// The fields below apply only to a pool's join code. See pool.Machine.
	Address   string
	Hostname  string
	Addresses func() []netip.Addr
}

func (m *Machine) fetchReplacement(ctx context.Context, line invite.Line, r Replacement) (Invitation, error) {
	temporary, err := storage.NewAgentDir(r.RunDir+"/join-"+line.Mailbox().String(), m.Log, m.Clock.Wall)
	if err != nil {
		return Invitation{}, err
	}

	old, _ := m.AgentDir.LoadEnrolment() // both enrolments may be missing or damaged
	earlierRun, _ := temporary.LoadEnrolment()
	if old.Identity != nil && reflect.DeepEqual(old.Identity, earlierRun.Identity) {
		return m.resume(old, line)
	}

	// Refuse while sessions are running. The agent of the new host would kill them, possibly including the one that
	// runs this command, and would report them under the new host's name.
	if sessions, _ := os.ReadDir(r.RunDir + "/sessions"); len(sessions) > 0 {
		return Invitation{}, broker.Refusef(broker.Denied, "log in at the console or through break-glass, end those "+
			"sessions (if the agent is stopped, also run: rm "+r.RunDir+"/sessions/*), and repeat this command",
			"--replace would cut off the sessions that are running under grants")
	}

	next := *m
	next.AgentDir = temporary
	next.Replacement = nil
	in, err := next.Fetch(ctx, line)
	switch {
	case err != nil:
	case r.IsEnforcing && in.Chain.Current().Breakglass == nil:
		err = broker.Refusef(broker.Denied, "add custodians (pim-ssh doctor shows how), then "+newLineHint,
			"this host enforces grants, and the join code's policy has no break-glass custodian")
	// An earlier run already used this join code, but was interrupted before it saved in host.yaml how to reach the
	// broker. So treat this as a first run, and fetch the policy to check that the broker is reachable.
	case in.IsRepeated:
		in.IsRepeated = false
		_, err = m.history(ctx, line)
	case m.hasKeyOfOtherHost(ctx, old, in):
		err = broker.Refusef(broker.Denied, "keep this shell open and run: systemctl stop pim-hostd.socket pim-hostd; "+
			"rm /etc/ssh/ssh_host_*; ssh-keygen -A; then restart sshd and repeat this command. If this is the original "+
			"and not a clone, an operator first runs: pim-ssh host remove "+string(old.Host.Name),
			"this machine has the SSH host keys of %s, so ssh could not tell the two apart", old.Host.Name)
	}

	in.next = &next
	return in, err
}

// Replace enrols this machine as a new host if m.Replacement is set. Call it after Fetch.
//
// It enrols in a temporary state directory, and changes the real one only after the brokers have accepted the new host.
// It signs nothing with the old identity key, because this machine may be a clone that shares the key with the
// original. On success it sets in.IsRepeated, so the caller continues as if it were resuming an interrupted join.
func (m *Machine) Replace(ctx context.Context, in *Invitation) error {
	next := in.next
	if next == nil {
		return nil
	}

	_, err := next.AgentDir.LoadEnrolment()
	in.IsRepeated = err == nil
	if in.Pool != "" {
		err = next.enrolInPool(ctx, *in, *m.Replacement)
	} else {
		err = next.Enrol(ctx, *in)
	}
	if err == nil && m.Replacement.IsEnforcing {
		err = m.Replacement.Confirm(next.AgentDir)
	}
	if err != nil {
		return err
	}

	in.IsRepeated = true
	return m.AgentDir.CopyEnrolmentFrom(next.AgentDir, m.ID)
}

// hasKeyOfOtherHost reports whether joining would give two hosts of one deployment the same SSH host key. That happens
// if this machine joins under a new name, while sshd still uses a key that was reported under the old name. If the old
// host is in a pool, the shared key would make users' computers ignore that host.
func (m *Machine) hasKeyOfOtherHost(ctx context.Context, old storage.Enrolment, in Invitation) bool {
	token, _, _ := statement.OpenAs[statement.HostToken](in.letter.Token) // a pool's join code has no token
	if old.TokenBody.Deployment != in.Chain.Deployment() || old.Host.Name == token.Name {
		return false
	}
	reported, _ := m.AgentDir.Read(storage.HostKeysFile) // missing if the agent never enrolled
	keys, _ := m.HostKeys(ctx)                           // enrolment reports this error later
	return slices.ContainsFunc(keys, func(key statement.Key) bool { return bytes.Contains(reported, []byte(key)) })
}

func (m *Machine) enrolInPool(ctx context.Context, in Invitation, r Replacement) error {
	chain, key, err := in.PoolFiles()
	if err := cmp.Or(err, m.AgentDir.Put(chain, "chain"), m.AgentDir.Put(key, "key")); err != nil {
		return err
	}
	member := pool.Machine{
		Name: in.Pool, Chain: m.AgentDir.Path("chain"), Key: m.AgentDir.Path("key"),
		Address: r.Address, KeyType: m.KeyType,
		AgentDir: m.AgentDir, Uplink: m.Uplink, Broker: cmp.Or(m.Broker, in.Line.Address), ID: m.ID, HostKeys: m.HostKeys,
		Hostname: r.Hostname, Addresses: r.Addresses, Clock: m.Clock, Random: m.Random, Log: m.Log,
		Start: func(context.Context) error { return nil },
	}
	return member.Enrol(ctx, false)
}
