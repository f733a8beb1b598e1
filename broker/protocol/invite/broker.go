package invite

import (
	"fmt"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// BrokerPin returns a hash of a broker's name, address and keys, as they will appear in the policy. A broker's join
// code carries this hash in Line.Pin.
func BrokerPin(name statement.BrokerName, b policy.Broker) statement.Hash {
	return statement.HashOf(fmt.Appendf(nil, "pim-ssh-invite: broker\n%q\n%q\n%q\n%q\n%q\n%s", string(name), b.Address,
		string(b.Identity), string(b.CA), string(b.Log), b.Seal))
}

// Password returns the password that the holder of a broker's join code sends to that broker, once TLS has
// authenticated the broker.
func (l Line) Password() string { return fmt.Sprintf("%x", l.Derive("broker password")) }

// Verifier returns the hash by which a broker recognises a password. The hash is not secret.
func Verifier(password string) statement.Hash { return statement.HashOf([]byte(password)) }
