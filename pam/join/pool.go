package join

import (
	"context"
	"encoding/json/v2"
	"encoding/pem"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/pam/storage"
)

// fetchPool verifies a join code for a host pool. If this machine is already enrolled, held is that enrolment;
// otherwise it is zero. A host that is already in the pool may use the code too, to replace the key that signs its
// enrolment tokens (the provisioning key).
func (m *Machine) fetchPool(ctx context.Context, line invite.Line, held storage.Enrolment) (Invitation, error) {
	chain, err := m.awaitHistory(ctx, line)
	if err != nil {
		return Invitation{}, err
	}

	name, listed := line.PoolIn(chain.Current())
	if own, _, err := m.AgentDir.Policy(); err == nil && own.Place(chain.Ref()) == policy.Known {
		// The host's saved policy is at least as new as the policy just fetched, so check the join code against the
		// saved policy. Otherwise a code that a later revision has revoked could overwrite the host's working
		// provisioning key.
		name, listed = line.PoolIn(own.Current())
	}
	switch {
	case !listed:
		return Invitation{}, broker.Refusef(broker.Denied, newLineHint, "no pool in the policy accepts this join code")
	case held.Identity != nil && (held.TokenBody.Pool != name || held.Chain.Deployment() != chain.Deployment()):
		return Invitation{}, broker.Refusef(broker.Conflict, storage.EnrolledHint,
			"this machine has been enrolled as %s, which is not a host of this join code's pool %s", held.Host.Name, name)
	}
	return Invitation{Line: line, Chain: chain, Pool: name, ChangesKey: held.Identity != nil}, nil
}

// awaitHistory fetches the policy history. It retries until ctx ends, because nobody is there to repeat a command that
// fails during boot.
func (m *Machine) awaitHistory(ctx context.Context, line invite.Line) (policy.Chain, error) {
	pauses := backoff.Pauses{First: time.Second, Max: 30 * time.Second}
	for {
		chain, err := m.history(ctx, line)
		if broker.KindOf(err) != broker.Unavailable {
			return chain, err
		}
		m.Log.Warn("cannot fetch the policy yet; retrying", "error", err)
		if !m.Clock.Sleep(ctx, pauses.Next()) {
			return chain, err
		}
	}
}

// PoolFiles returns the signed policy file and the provisioning key with which pam/pool enrols this machine.
func (in Invitation) PoolFiles() (chain, key []byte, err error) {
	for _, proof := range in.Chain.Export() {
		line, err := json.Marshal(proof)
		if err != nil {
			return nil, nil, err
		}
		chain = append(append(chain, line...), '\n')
	}
	private, _ := in.Line.ProvisioningKey(in.Chain.Current())
	block, err := ssh.MarshalPrivateKey(private, "pool "+string(in.Pool))
	if err != nil {
		return nil, nil, err
	}
	return chain, pem.EncodeToMemory(block), nil
}
