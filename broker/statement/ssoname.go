package statement

import (
	"fmt"
	"strings"
)

// The characters allowed in an SSO user's name, such as the zoe in zoe@corp, and its maximum length. EscapeName may
// also add % and ~.
const (
	ssoNameFirst = lower + digits + "_"
	ssoNameRest  = ssoNameFirst + ".-+'@"
	maxSSOName   = 100
)

// DirectoryPerson joins a name and an identity provider into a user name such as zoe@corp. That form is used for SSO
// users whom the policy does not list. Unlike the token's subject claim, the name is not a permanent ID: the provider
// may later give it to another user.
func DirectoryPerson(name string, issuer IssuerName) (Person, error) {
	if !matches(name, ssoNameFirst+"%", ssoNameRest+"%~", maxSSOName) {
		return "", fmt.Errorf("name %.40q: expected at most 100 characters from a-z 0-9 . _ - + ' @ %% ~", name)
	}
	return Person(name + "@" + string(issuer)), nil
}

// EscapeName turns any display name into one that DirectoryPerson accepts. It converts ASCII letters to lower case and
// percent-encodes all disallowed bytes, so that a look-alike letter cannot imitate another user's name.
//
// An empty name becomes "user", and an overlong one is truncated. In both cases, ~ and a hash of subject, the user's
// permanent ID, are appended.
func EscapeName(name, subject string) string {
	var escaped []byte
	allowed := ssoNameFirst
	for _, b := range []byte(LowerASCII(name)) {
		if strings.IndexByte(allowed, b) >= 0 {
			escaped = append(escaped, b)
		} else {
			escaped = fmt.Appendf(escaped, "%%%02x", b)
		}
		allowed = ssoNameRest
	}

	if len(escaped) == 0 {
		escaped = []byte("user")
	} else if len(escaped) <= maxSSOName {
		return string(escaped)
	}
	sum := HashOf([]byte(subject))
	return fmt.Sprintf("%.83s~%x", escaped, sum[:8])
}

// LowerASCII converts only ASCII letters to lower case. strings.ToLower would also turn the Kelvin sign (U+212A) into
// an ASCII k, and so make two different names equal.
func LowerASCII(s string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r - 'A' + 'a'
		}
		return r
	}, s)
}

// IsEscaped reports whether the name contains a % escape or a ~ suffix that EscapeName added. Releases before 0.4.0
// refuse such a name.
func (p Person) IsEscaped() bool { return strings.ContainsAny(string(p), "%~") }

// FromDirectory reports whether this is an SSO user whom the policy does not list.
func (p Person) FromDirectory() bool { return strings.Contains(string(p), "@") }

// CutIssuer splits zoe@corp into zoe and corp. The issuer of a name without @ is empty.
func (p Person) CutIssuer() (name string, issuer IssuerName) {
	name, after, _ := strings.CutLast(string(p), "@")
	return name, IssuerName(after)
}

// ParseAnyPerson reads the name of a listed user, a workload identity or an SSO user.
func ParseAnyPerson(s string) (Person, error) {
	if !Person(s).FromDirectory() {
		return ParsePerson(s)
	}
	name, issuer := Person(s).CutIssuer()
	if _, err := ParseIssuerName(string(issuer)); err != nil {
		return "", fmt.Errorf("user name %.140q: %w", s, err)
	}
	return DirectoryPerson(name, issuer)
}
