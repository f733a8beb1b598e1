package sshd

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
)

// Conditional returns the directives that may apply to an account, for each keyword whose value may depend on more than
// the account. For those keywords, no example connection proves what sshd would do. groups is empty if it is unknown.
func (all Config) Conditional(account string, groups []string) Config {
	names := map[string][]string{"user": {account}, "group": groups}
	varies := map[string]bool{}
	var possible Config
	for _, d := range all {
		mayApply := true
		isConditional := false
		for criterion, patterns := range criteria(d.Outer + d.Match) {
			if len(names[criterion]) > 0 && !strings.ContainsAny(patterns, `'\`) {
				mayApply = mayApply && matchesList(patterns, names[criterion])
			}
			isConditional = isConditional || !slices.Contains([]string{"all", "user", "group"}, criterion)
		}
		if mayApply {
			possible = append(possible, d)
			varies[d.Keyword] = varies[d.Keyword] || isConditional
		}
	}
	return lists.Keep(possible, func(d Directive) bool { return varies[d.Keyword] })
}

// matchesList reports whether a pattern of the list matches one of the names, and no negated pattern does.
func matchesList(patterns string, names []string) (matches bool) {
	for pattern := range strings.SplitSeq(patterns, ",") {
		pattern, isNegated := strings.CutPrefix(pattern, "!")
		if slices.ContainsFunc(names, func(name string) bool { return matchesPattern(pattern, name) }) {
			if isNegated {
				return false
			}
			matches = true
		}
	}
	return matches
}
