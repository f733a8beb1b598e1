package statement

import (
	"cmp"
	"errors"
	"fmt"
)

// PoolName names a pool of hosts in the policy: ^[a-z][a-z0-9-]{0,30}$.
type PoolName string

// MaxPoolToken is how long the token of a pool's host may be valid. Brokers remember for so long that it was used.
const MaxPoolToken = 7 * Day

// ParsePoolName reads the name of a pool.
func ParsePoolName(s string) (PoolName, error) {
	if !matches(s, lower, lower+digits+"-", 31) {
		return "", fmt.Errorf("pool %.40q: expected a lower-case letter followed by at most 30 characters from a-z 0-9 -", s)
	}
	return PoolName(s), nil
}

// UnmarshalText parses strictly, so that decoding is parsing.
func (n *PoolName) UnmarshalText(b []byte) error { return parseInto(n, b, ParsePoolName) }

// AdmittedAt returns when the machine got its first token. Requests by name from before then are void there.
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
