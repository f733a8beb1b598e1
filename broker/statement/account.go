package statement

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// Account is a login name on a host, as passwd, LDAP, Active Directory or Entra spell it: alice, Alice.Smith,
// alice@corp.example, CORP\alice.
type Account string

// maxAccount is the longest account in bytes. pam/module/client.h has the same limit.
const maxAccount = 128

// accountName matches valid account names. It excludes all characters that are special in sshd's patterns, lists or
// paths.
//
// Accented Latin letters are listed by code point rather than by Unicode class. The classes change between Go versions,
// and all brokers must accept exactly the same names.
var accountName = regexp.MustCompile(strings.ReplaceAll(`^([L][L.-]*\\)?[L][L.@'-]*$`, "L",
	`\w\x{C0}-\x{D6}\x{D8}-\x{F6}\x{F8}-\x{17F}`))

// ParseAccount reads a login name. It refuses a number, which tools take for a uid, and sudo's keyword ALL.
func ParseAccount(s string) (Account, error) {
	if strings.ContainsFunc(s, unicode.IsControl) {
		return "", fmt.Errorf("account %.40q has a control character: in YAML, a backslash needs single quotes", s)
	}
	if Account(s).IsPlain() {
		return Account(s), nil
	}
	if len(s) > maxAccount || !accountName.MatchString(s) || only(s, digits) || s == "ALL" {
		return "", fmt.Errorf("account %.40q: expected a login name such as alice, Alice.Smith, alice@corp.example "+
			"or CORP\\alice, without spaces and at most %d bytes long", s, maxAccount)
	}
	return Account(s), nil
}

// IsPlain reports whether the name never needs quoting. Release 0.1.0 accepts no other names.
func (a Account) IsPlain() bool { return matches(string(a), lower+"_", lower+digits+"_-", 31) }

// Sudoers formats the account name for a sudoers file, in quotes unless it is a plain name. Without quotes, sudo would
// take an upper-case name for an alias.
func (a Account) Sudoers() string {
	if a.IsPlain() {
		return string(a)
	}
	return `"` + string(a) + `"`
}

// Folded returns the name in lower case. sudo and most directories ignore case when they compare names.
func (a Account) Folded() Account { return Account(strings.ToLower(string(a))) }
