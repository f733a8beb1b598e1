package cli

import (
	"fmt"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Unverified is the suffix for information that only the brokers report, and that the client cannot verify.
const Unverified = " (unverified)"

// PlainState rewords the state of a grant at the start of a text: "returned" becomes "cancelled", like the command, and
// "lapsed" becomes "expired".
func PlainState(text string) string {
	for state, plain := range map[string]string{"returned": "cancelled", "lapsed": "expired"} {
		if rest, found := strings.CutPrefix(text, state); found {
			return plain + rest
		}
	}
	return text
}

// PlainStateOf is PlainState for a grant that may be for a command. pim-ssh run returns such a grant when the command has
// finished, so "cancelled" would mislead.
func PlainStateOf(text, command string) string {
	if rest, found := strings.CutPrefix(text, "returned"); found && command != "" {
		return "ended" + rest
	}
	return PlainState(text)
}

// State applies PlainState on a terminal. Piped output keeps the released words, because scripts match them.
func (e *Env) State(text string) string { return e.StateOf(text, "") }

// StateOf applies PlainStateOf on a terminal.
func (e *Env) StateOf(text, command string) string {
	if e.Term.Columns() == 0 {
		return text
	}
	return PlainStateOf(text, command)
}

// ShortID abbreviates an ID for messages. Commands accept an unambiguous prefix of an ID.
func ShortID[T ~string](id T) string {
	const shown = len("r-") + 7
	return string(id[:min(len(id), shown)])
}

// List joins names with commas.
func List[T ~string](names []T) string { return text.Join(names, ",") }

// NonEmpty returns a slice that holds only text, or nil if text is empty.
func NonEmpty(text string) []string {
	if text == "" {
		return nil
	}
	return []string{text}
}

// Fingerprints returns each key's fingerprint, labelled with its kind.
func Fingerprints(keys []statement.Key) []string {
	out := make([]string, len(keys))
	for i, key := range keys {
		out[i] = key.Label()
	}
	return out
}

// ParseLabels reads the values of --label.
func ParseLabels(typed []string) (map[string]string, error) {
	labels := map[string]string{}
	for _, label := range typed {
		key, value, ok := strings.Cut(label, "=")
		if _, twice := labels[key]; !ok || twice {
			return nil, Usage("--label tier=db", "invalid label %q: use KEY=VALUE, and give each key only once", label)
		}
		labels[key] = value
	}
	if err := statement.CheckLabels(labels); err != nil {
		return nil, Usage("--label tier=db", "%v", err)
	}
	return labels, nil
}

// Labels writes labels as tier=db,zone=a.
func Labels(labels map[string]string) string { return List(summary.Scope(nil, labels)) }

// Names returns the keys of a map, sorted.
func Names[K ~string, V any](byName map[K]V) []string {
	return text.Strings(lists.SortedKeys(byName))
}

// RoleNames returns the names of all roles, sorted.
func RoleNames(doc *policy.Document) []string { return Names(doc.Roles) }

// SomeOf describes who still has to act, such as "2 of carol,dave,frank". In that example, missing is 2 and left has
// the three names. If all of them are needed, it returns just the names.
func SomeOf[T ~string](missing int, left []T) string {
	if missing >= len(left) {
		return List(left)
	}
	return fmt.Sprintf("%d of %s", missing, List(left))
}
