package statement

import (
	"cmp"
	"errors"
)

// HostToken is a signed permission for one machine to enrol under the given host name. It contains the public half of a
// one-time key. The machine signs its enrolment with the private half, which is never sent to a broker.
type HostToken struct {
	Head      `json:",embed"`
	Name      HostName          `json:"name"`
	Labels    map[string]string `json:"labels"`
	Addresses []string          `json:"addresses"` // the addresses that ssh clients dial; sorted and unique
	Key       Key               `json:"key"`       // the one-time key that must sign the enrolment
	Expires   Time              `json:"expires"`

	// Pool is set if the host belongs to a pool, a group of hosts that enrol without an operator. The token is then
	// signed with the pool's key or workload identity. It requires rules version 6.
	Pool PoolName `json:"pool,omitzero"`
	// Admitted is when the machine got its first token, if this token is a later one. Use AdmittedAt to read it.
	Admitted Time `json:"admitted,omitzero"`
	// Replaces is set if the token gives an enrolled machine a new identity. It is the machine's present identity, which
	// must sign the enrolment too. It requires rules version 11.
	Replaces Key `json:"replaces,omitzero"`

	// Batch is set if the operator signed many tokens at once, by signing the root of their Merkle tree (see
	// BatchTokens). It holds the sibling hashes on the path from this token to that root. It requires rules version 8.
	Batch []Hash `json:"batch,omitempty"`
}

func (HostToken) kind() Kind { return KindHostToken }

func (t HostToken) check() error {
	return firstError(
		t.Head.check(KindHostToken, byPerson),
		checkParses("name", t.Name, ParseHostName),
		CheckLabels(t.Labels),
		CheckAddresses(t.Addresses),
		checkParses("key", t.Key, ForHost.Parse),
		checkBetween("expires", t.Expires, t.Created+1, t.Created.Add(MaxLifetime)),
		t.checkPool(),
	)
}

// MaxPoolToken is the longest that an enrolment token for a host in a pool can be valid. It is also how long brokers
// remember that such a token was used.
const MaxPoolToken = 7 * Day

// AdmittedAt returns when the machine got its first token. An access request that lists this host by name is not valid
// on this machine if it was made before that time.
func (t HostToken) AdmittedAt() Time { return cmp.Or(t.Admitted, t.Created) }

func (t HostToken) checkPool() error {
	switch {
	case t.Replaces != "" && (t.Pool != "" || !t.SignIn.IsZero()):
		return errors.New("replaces: not allowed for a host in a pool")
	case t.Replaces != "":
		return firstError(checkParses("replaces", t.Replaces, ForHost.Parse), checkBetween("admitted", t.Admitted, 1, t.Created))
	case t.Pool == "" && (t.Admitted != 0 || !t.SignIn.IsZero()):
		return errors.New("only a pool's token may have the fields admitted and sign_in")
	case t.Pool == "":
		return nil
	case len(t.Labels) > 0:
		return errors.New("labels: not allowed, because a host in a pool gets its labels from the policy")
	case len(t.Addresses) != 1:
		return errors.New("addresses: a host in a pool must have exactly one")
	}
	return firstError(
		checkParses("pool", t.Pool, ParsePoolName),
		checkOptional("admitted", t.Admitted, 1, t.Created),
		checkBetween("expires", t.Expires, t.Created+1, t.Created.Add(MaxPoolToken)),
	)
}

// maxAddresses limits the addresses in a host token.
const maxAddresses = 16

// CheckAddresses checks the list of one host's addresses.
func CheckAddresses(addresses []string) error {
	return checkSorted("addresses", addresses, 1, maxAddresses, ParseAddress)
}
