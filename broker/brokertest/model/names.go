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

// escapeName returns the name of an SSO user, as issuers.name in the manual describes it.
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

// namesakes returns the listed users whose name or account equals an SSO user's name, ignoring its domain parts.
func (p *Policy) namesakes(a actor) (users []string) {
	short := domains.ReplaceAllString(a.name, "")
	for name, user := range p.People {
		if strings.Contains(a.name, "@") && (name == short || strings.EqualFold(user.Account, short)) {
			users = append(users, name)
		}
	}
	return users
}

// mayCountTwice reports whether an approver might be the same human as the requester, or as an approver whom the policy
// lists. For example, the SSO user alice@corp might be the listed user alice.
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
