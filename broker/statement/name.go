package statement

import (
	"fmt"
	"strings"
)

// Person is the name of what the manual calls a user, or of a workload identity. A name in the policy matches
// ^[a-z_][a-z0-9._-]{0,30}$. For an SSO user whom the policy does not list, see DirectoryPerson.
type Person string

// HostName is a host's own name in the deployment: lower-case DNS labels, at most 253 bytes, never an address.
type HostName string

// RoleName names a role: ^[a-z][a-z0-9-]{0,62}$.
type RoleName string

// BrokerName names a broker in the policy: ^[a-z][a-z0-9-]{0,62}$.
type BrokerName string

const (
	lower  = "abcdefghijklmnopqrstuvwxyz"
	digits = "0123456789"
)

// ParsePerson reads a name that the policy can list. A dot is allowed only between other characters: see IsDotted.
func ParsePerson(s string) (Person, error) {
	if !matches(s, lower+"_", lower+digits+"._-", 31) || strings.Contains(s+".", "..") {
		return "", fmt.Errorf("user name %.40q: expected a lower-case letter or _ followed by at most 30 characters "+
			"from a-z 0-9 _ - and single inner dots", s)
	}
	return Person(s), nil
}

// ParseRoleName reads the name of a role.
func ParseRoleName(s string) (RoleName, error) {
	if !matches(s, lower, lower+digits+"-", 63) {
		return "", fmt.Errorf("role %.80q: expected a lower-case letter followed by at most 62 characters from a-z 0-9 -", s)
	}
	return RoleName(s), nil
}

// ParseBrokerName reads the name of a broker.
func ParseBrokerName(s string) (BrokerName, error) {
	if !matches(s, lower, lower+digits+"-", 63) {
		return "", fmt.Errorf("broker %.80q: expected a lower-case letter followed by at most 62 characters from a-z 0-9 -", s)
	}
	return BrokerName(s), nil
}

// ParseHostName reads a host's name. It refuses a last label of digits only, because that is an address.
func ParseHostName(s string) (HostName, error) {
	if s == "" || len(s) > 253 {
		return "", fmt.Errorf("host %.80q: must be 1 to 253 bytes long", s)
	}
	labels := strings.Split(s, ".")
	for _, label := range labels {
		if !matches(label, lower+digits, lower+digits+"-", 63) || strings.HasSuffix(label, "-") {
			return "", fmt.Errorf("host %.80q: expected a lower-case DNS name such as db1 or db1.example.org", s)
		}
	}
	if strings.Trim(labels[len(labels)-1], digits) == "" {
		return "", fmt.Errorf("host %.80q: expected a name, not an IP address", s)
	}
	return HostName(s), nil
}

// UnmarshalText validates the name with ParseAnyPerson.
func (p *Person) UnmarshalText(b []byte) error { return parseInto(p, b, ParseAnyPerson) }

// UnmarshalText validates the name with ParseAccount.
func (a *Account) UnmarshalText(b []byte) error { return parseInto(a, b, ParseAccount) }

// UnmarshalText validates the name with ParseHostName.
func (h *HostName) UnmarshalText(b []byte) error { return parseInto(h, b, ParseHostName) }

// UnmarshalText validates the name with ParseRoleName.
func (r *RoleName) UnmarshalText(b []byte) error { return parseInto(r, b, ParseRoleName) }

// UnmarshalText validates the name with ParseBrokerName.
func (n *BrokerName) UnmarshalText(b []byte) error { return parseInto(n, b, ParseBrokerName) }

func parseInto[T any](into *T, text []byte, parse func(string) (T, error)) error {
	v, err := parse(string(text))
	if err != nil {
		return err
	}
	*into = v
	return nil
}

// matches reports whether s has the form [first][rest]*, where both arguments are sets of characters, and len(s) <=
// limit.
func matches(s, first, rest string, limit int) bool {
	if s == "" || len(s) > limit || !strings.Contains(first, s[:1]) {
		return false
	}
	return only(s[1:], rest)
}

// only reports whether every byte of s is in the given set.
func only(s, set string) bool {
	for i := range len(s) {
		if strings.IndexByte(set, s[i]) < 0 {
			return false
		}
	}
	return true
}
