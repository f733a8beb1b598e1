package invite

import (
	"fmt"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// BrokerPin returns what a broker's line pins: everything that the policy will say about that broker.
func BrokerPin(name statement.BrokerName, b policy.Broker) statement.Hash {
	return statement.HashOf(fmt.Appendf(nil, "pim-ssh-invite: broker\n%q\n%q\n%q\n%q\n%q\n", string(name), b.Address,
		string(b.Identity), string(b.CA), string(b.Log)))
}

// Password returns what the holder of a broker's line shows to that broker, once TLS has proved the broker's key.
func (l Line) Password() string { return fmt.Sprintf("%x", l.Derive("broker password")) }

// Verifier returns the hash by which a broker recognises a password. It is not secret.
func Verifier(password string) statement.Hash { return statement.HashOf([]byte(password)) }
