package statement

import (
	"cmp"
	"errors"
)

// HostToken lets one machine enrol under Name. It has the public half of a one-time key. The machine signs its
// enrolment with the secret half, which never goes to a broker.
type HostToken struct {
	Head      `json:",embed"`
	Name      HostName          `json:"name"`
	Labels    map[string]string `json:"labels"`
	Addresses []string          `json:"addresses"` // the addresses that ssh clients dial; sorted and unique
	Key       Key               `json:"key"`       // ssh-ed25519, one-time
	Expires   Time              `json:"expires"`

	// Pool is set for a pool host, whose token is signed by the pool's key or workload identity instead of an operator.
	// It requires rules version 6.
	Pool     PoolName `json:"pool,omitzero"`
	Admitted Time     `json:"admitted,omitzero"` // when the machine got its first token; see AdmittedAt

	// Batch is the Merkle path from this token to the root that the operator signed (see BatchTokens). It requires
	// rules version 8.
	Batch []Hash `json:"batch,omitempty"`
}

func (HostToken) kind() Kind { return KindHostToken }

func (t HostToken) check() error {
	return firstError(
		t.Head.check(KindHostToken, byPerson),
		checkParses("name", t.Name, ParseHostName),
		CheckLabels(t.Labels),
		CheckAddresses(t.Addresses),
		checkKeyOf("key", t.Key, Ed25519),
		checkBetween("expires", t.Expires, t.Created+1, t.Created.Add(MaxLifetime)),
		t.checkPool(),
	)
}

// MaxPoolToken is the maximum lifetime of a pool host's token. Brokers remember a used token for this long.
const MaxPoolToken = 7 * Day

// AdmittedAt returns when the machine got its first token. Older requests for its host name are not valid on this
// machine.
func (t HostToken) AdmittedAt() Time { return cmp.Or(t.Admitted, t.Created) }

func (t HostToken) checkPool() error {
	switch {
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
