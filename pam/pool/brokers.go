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
	return m.Uplink.Open(ctx, link.Route{Brokers: chain.Current().Brokers, Address: m.Broker, Known: chain.Deployment()}, nil)
}

// submit sends this machine's enrolment message to the brokers. The message is signed with both the token's secret and
// the machine's identity key.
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
