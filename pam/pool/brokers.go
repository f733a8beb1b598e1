package pool

import (
	"context"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/pool/tokenfile"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/link"
)

func (m *Machine) open(ctx context.Context, chain policy.Chain) (*link.Client, error) {
	return m.Uplink.Open(ctx, link.Route{Brokers: chain.Current().Brokers, Address: m.Broker}, nil)
}

// catchUp follows the revisions that brokers have, as far as advance accepts them. Also with an error it returns the
// chain that it has come to.
func (m *Machine) catchUp(ctx context.Context, chain policy.Chain,
	advance func(policy.Chain, statement.Proof) (policy.Chain, error)) (policy.Chain, error) {
	follow := func(proofs []statement.Proof) {
		for _, proof := range proofs {
			next, err := advance(chain, proof)
			if err != nil {
				return // a revision that has a delay waits for the agent, which measures it
			}
			chain = next
		}
	}
	for {
		before := chain.Ref()
		client, err := m.open(ctx, chain)
		if err != nil {
			return chain, err
		}
		proofs, err := client.Policies(ctx, before.Revision)
		if follow(proofs); link.IsWrongBroker(err) { // they have other keys by now
			client.UnverifiedPolicies(ctx, before.Revision, func(proofs []statement.Proof) { chain = chain.AdvanceUnverified(proofs) })
		}
		client.Close()
		if chain.Ref() == before {
			return chain, err
		}
	}
}

// submit signs an enrolment with a token and this machine's identity, and has brokers decide it.
func (m *Machine) submit(ctx context.Context, e storage.Enrolment, chain policy.Chain) error {
	keys, err := m.HostKeys(ctx)
	if err != nil {
		return err
	}
	head, err := tokenfile.NewHead(statement.KindEnrolment, chain, m.Clock.Now(), tokenLife, m.Random)
	if err != nil {
		return err
	}
	head.Host = e.Host.Name
	proof, err := e.Sign(head, m.ID, keys)
	if err != nil {
		return err
	}
	client, err := m.open(ctx, chain)
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := client.Submit(ctx, proof); err != nil {
		return err
	}
	m.Log.Info("enrolled in the pool", "host", e.Host.Name, "pool", m.Name)
	return nil
}
