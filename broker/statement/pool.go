package statement

import "fmt"

// PoolName names a pool of hosts in the policy: ^[a-z][a-z0-9-]{0,30}$.
type PoolName string

// ParsePoolName reads the name of a pool.
func ParsePoolName(s string) (PoolName, error) {
	if !matches(s, lower, lower+digits+"-", 31) {
		return "", fmt.Errorf("pool %.40q: expected a lower-case letter followed by at most 30 characters from a-z 0-9 -", s)
	}
	return PoolName(s), nil
}

// UnmarshalText validates the name with ParsePoolName.
func (n *PoolName) UnmarshalText(b []byte) error { return parseInto(n, b, ParsePoolName) }
