package model

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
)

var (
	capitals = regexp.MustCompile(`[A-Z]`)
	unsafe   = regexp.MustCompile(`^[^a-z0-9_]|[^a-z0-9_.+'@-]`)
	hexByte  = regexp.MustCompile(`..`)
	domains  = regexp.MustCompile(`^[^@]*?%5c|@.*$`)
)

// escapeName turns the name in an SSO token into a user name. It lower-cases the name, percent-encodes unsafe
// characters, and limits the length. The manual specifies this under the policy setting issuers.name.
func escapeName(claimed, subject string) string {
	name := unsafe.ReplaceAllStringFunc(capitals.ReplaceAllStringFunc(claimed, strings.ToLower), func(char string) string {
		return hexByte.ReplaceAllString(hex.EncodeToString([]byte(char)), "%$0")
	})
	sum := sha256.Sum256([]byte(subject))
	switch tag := "~" + hex.EncodeToString(sum[:8]); {
	case name == "":
		return "user" + tag
	case len(name) > 100:
		return name[:100-len(tag)] + tag
	}
	return name
}

// namesakes returns the users in the policy who may be the same human as an SSO user. It strips any domain from the SSO
// name, so that alice@corp becomes alice, and compares the result with each user's name and Unix account.
func (p *Policy) namesakes(a actor) (users []string) {
	short := domains.ReplaceAllString(a.name, "")
	for name, user := range p.People {
		if strings.Contains(a.name, "@") && (name == short || strings.EqualFold(user.Account, short)) {
			users = append(users, name)
		}
	}
	return users
}

// mayCountTwice reports whether an approver may be the requester, or another of the role's approvers, under a second
// name. For example, the SSO user alice@corp may be the policy's user alice.
func (r request) mayCountTwice(by actor) bool {
	var approvers []string
	for _, part := range r.role.parts() {
		approvers = append(approvers, part.From...)
	}
	for _, fallback := range r.role.Fallback {
		approvers = append(approvers, fallback.From...)
	}
	return slices.Contains(r.policy.namesakes(r.by), by.name) ||
		slices.ContainsFunc(r.policy.namesakes(by), func(name string) bool {
			return name == r.by.name || r.policy.isAmong(actor{name: name, listed: true}, approvers...)
		})
}
