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
	Addresses []string          `json:"addresses"` // what ssh clients dial, sorted, unique
	Key       Key               `json:"key"`       // ssh-ed25519, one-time
	Expires   Time              `json:"expires"`

	// From rules 6 on. The pool's key or workload identity signs such a token instead of an operator.
	Pool     PoolName `json:"pool,omitzero"`
	Admitted Time     `json:"admitted,omitzero"` // see AdmittedAt

	// From rules 8 on: the path from this token to the root that its operator signed. See BatchTokens.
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

// MaxPoolToken is how long the token of a pool's host may be valid. Brokers remember for this long that it was used.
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
