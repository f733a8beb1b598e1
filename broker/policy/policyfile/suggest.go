package policyfile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/goccy/go-yaml/ast"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/text"
)

// suggest returns ": did you mean …?" if a problem's path leads to a person, group or alert rule that does not exist.
func suggest(doc *policy.Document, root ast.Node, path []string) string {
	if len(path) < 2 {
		return ""
	}
	word, parent := path[len(path)-1], path[len(path)-2]
	people := texts(slices.Collect(maps.Keys(doc.People)))
	inRole := path[0] == "roles" && len(path) > 3
	switch {
	case path[0] == "alerts", inRole && parent == "on_alert":
		return didYouMean(word, texts(policy.AlertRules()))
	case path[0] == "operators", path[0] == "auditors", len(path) == 3 && (path[0] == "stewards" || path[0] == "groups"):
		return didYouMean(word, people)
	case inRole && word == "who":
		who, is := nodeAt(root, path...).(*ast.StringNode)
		if !is { // the item is the name alone
			who, is = nodeAt(root, path[:len(path)-1]...).(*ast.StringNode)
		}
		if !is {
			return ""
		}
		word = who.Value
	case !inRole || !namesPeople(parent):
		return ""
	}
	groups := texts(slices.Collect(maps.Keys(doc.Groups)))
	if slices.Contains(people, word) || slices.Contains(groups, word) {
		return ""
	}
	return cmp.Or(didYouMean(word, groups), didYouMean(word, people))
}

// didYouMean suggests the known word that is nearest to one that is not known.
func didYouMean(word string, known []string) string {
	near, found := text.Nearest(word, known)
	return when(found && !slices.Contains(known, word), fmt.Sprintf(": did you mean %q?", near))
}
