package policyfile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
)

// suggest returns ": did you mean …?" if a problem's path leads to a name or an alert rule that does not exist.
func suggest(doc *policy.Document, root *node, path []string) string {
	if len(path) < 2 {
		return ""
	}

	word := path[len(path)-1]
	parent := path[len(path)-2]
	people := text.Strings(slices.Collect(maps.Keys(doc.People)))
	inRole := path[0] == "roles" && len(path) > 3
	issuers := text.Strings(slices.Collect(maps.Keys(doc.Issuers)))

	switch _, inDirectory := policy.Name(word).Issuer(); {
	case path[0] == "auditors" && inDirectory:
		return suggestDirectoryGroup(word, issuers)
	case inRole && parent == "trusts", path[0] == "people" && parent == "subjects":
		return didYouMean(word, issuers)
	case len(path) == 3 && ((path[0] == "machines" && word == "issuer") || (path[0] == "roles" && word == "sign_in")):
		if issuer := nodeAt(root, path...); issuer.Is(yamlfile.Text) {
			return didYouMean(issuer.Text, issuers)
		}
		return ""
	case path[0] == "alerts", inRole && parent == "on_alert":
		return didYouMean(word, text.Strings(policy.AlertRules()))
	case path[0] == "operators", path[0] == "auditors", path[0] == "blockers",
		len(path) == 3 && (path[0] == "stewards" || path[0] == "groups"):
		return didYouMean(word, people)
	case inRole && word == "who":
		// The item is either {who: NAME} or a plain name.
		word = cmp.Or(textOf(nodeAt(root, path...)), textOf(nodeAt(root, path[:len(path)-1]...)))
		if word == "" {
			return ""
		}
	case !inRole || !namesPeople(parent):
		return ""
	}

	groups := text.Strings(slices.Collect(maps.Keys(doc.Groups)))
	machines := text.Strings(slices.Collect(maps.Keys(doc.Machines)))
	switch {
	case slices.Contains(slices.Concat(people, groups, machines), word):
		return ""
	case strings.Contains(word, ":"):
		return suggestDirectoryGroup(word, issuers)
	case strings.Contains(word, "@") && len(issuers) > 0:
		return fmt.Sprintf(": a role refers to SSO users by their group, such as %s:dba", slices.Min(issuers))
	}
	return cmp.Or(didYouMean(word, groups), didYouMean(word, people), didYouMean(word, machines))
}

// suggestDirectoryGroup suggests a correction for a misspelled issuer in "issuer:group".
func suggestDirectoryGroup(word string, issuers []string) string {
	issuer, group, _ := strings.Cut(word, ":")
	near, found := text.Nearest(issuer, issuers)
	return when(found && !slices.Contains(issuers, issuer), fmt.Sprintf(": did you mean %q?", near+":"+group))
}

// didYouMean suggests the closest known word for a misspelled one, or returns "".
func didYouMean(word string, known []string) string {
	near, found := text.Nearest(word, known)
	return when(found && !slices.Contains(known, word), fmt.Sprintf(": did you mean %q?", near))
}
