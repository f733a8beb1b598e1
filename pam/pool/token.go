package pool

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/tokencommand"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/pool/tokenfile"
)

// tokenLife is how long brokers accept a token that this machine created.
const tokenLife statement.Seconds = 60 * 60

// tokenFile is a token that this machine has just made.
type tokenFile struct {
	tokenfile.File
	data []byte // the encoded File, as saved in the state directory
}

// newToken creates an enrolment token. host is what this machine is already enrolled as, or zero the first time.
func (m *Machine) newToken(ctx context.Context, chain policy.Chain, host broker.Host) (tokenFile, error) {
	pool, listed := chain.Current().Pools[m.Name]
	if !listed {
		return tokenFile{}, broker.Refuse(broker.Missing, "pool-missing", m.Name)
	}
	address, err := m.addressIn(pool)
	if err != nil {
		return tokenFile{}, err
	}

	file, err := m.sign(ctx, pool, host.Name, tokenfile.Request{Chain: chain, Pool: m.Name, Address: address,
		Admitted: host.Admitted, Now: m.Clock.Now(), Life: tokenLife, Random: m.Random})
	if err != nil {
		return tokenFile{}, err
	}
	data, err := file.Encode()
	return tokenFile{file, data}, err
}

func (m *Machine) sign(ctx context.Context, pool policy.Pool, enrolled statement.HostName, r tokenfile.Request) (tokenfile.File, error) {
	switch {
	case pool.By != "" && m.TokenCommand == "":
		return tokenfile.File{}, fmt.Errorf("pool %s requires a token of the workload identity %s: set token_command "+
			"in host.yaml", m.Name, pool.By)
	case pool.By != "":
		return r.ByWorkloadIdentity(func(audience string) (string, error) {
			token, err := tokencommand.Run(ctx, m.TokenCommand, audience)
			if err != nil {
				return "", broker.Refusef(broker.Unavailable, "", "%w", commandError{err})
			}
			return token, nil
		})
	case m.Key == "":
		return tokenfile.File{}, fmt.Errorf("pool %s requires a provisioning key: set key in host.yaml", m.Name)
	}

	name, err := m.nameIn(pool, enrolled)
	if err != nil {
		return tokenfile.File{}, err
	}
	data, err := bounded.ReadFile(m.Key)
	if err != nil {
		return tokenfile.File{}, fmt.Errorf("cannot read the pool's provisioning key: %w", err)
	}
	key, err := ssh.ParsePrivateKey(data)
	if err != nil {
		return tokenfile.File{}, fmt.Errorf("%s: %w: expected a private key without a passphrase", m.Key, err)
	}
	return r.ByKey(name, key)
}

// nameIn returns this machine's name in a pool that uses a provisioning key. The name is the hostname, inserted into
// the pool's name pattern if necessary. An enrolled machine keeps its name, because grants and the audit log refer to
// it.
func (m *Machine) nameIn(pool policy.Pool, enrolled statement.HostName) (statement.HostName, error) {
	if enrolled != "" {
		return enrolled, nil
	}

	whole := strings.ToLower(m.Hostname)
	short, _, _ := strings.Cut(whole, ".")
	_, domain, _ := strings.Cut(string(pool.Names), "*")
	if pool.Names.Matches(short + domain) {
		return statement.ParseHostName(short + domain)
	}
	name, fits := pool.Names.With(short)
	if !fits {
		return "", fmt.Errorf("the hostname %.80q does not give a valid name for the pattern %s; run: hostnamectl "+
			"set-hostname NAME", m.Hostname, pool.Names)
	}
	return name, nil
}

// addressIn returns the address that users' ssh clients should connect to.
func (m *Machine) addressIn(pool policy.Pool) (string, error) {
	if m.Address != "" {
		return m.Address, nil
	}
	own := m.Addresses()
	at := slices.IndexFunc(own, pool.HasAddress)
	if at < 0 {
		return "", broker.Refusef(broker.Unavailable, "", "this machine has no address in %s, the networks of pool %s",
			strings.Join(pool.Networks, ", "), m.Name)
	}
	return own[at].String(), nil
}
