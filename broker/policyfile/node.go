package policyfile

import (
	"slices"
	"strconv"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/lib/yamlfile"
)

type node = yamlfile.Node

// field is a key that a mapping may have, with the function that reads its value.
type field struct {
	name     string
	required bool
	read     func(value *node)
}

// fieldOf returns a field whose value is decoded by the given function.
func fieldOf[T any](name string, required bool, into *T, read func(*node) T) field {
	return field{name, required, func(n *node) { *into = read(n) }}
}

// scalarField returns a field of a common type, such as a duration. The callback receives the key's name for its error
// messages.
func scalarField[T any](name string, required bool, into *T, read func(*node, string) T) field {
	return field{name, required, func(n *node) { *into = read(n, name) }}
}

// textField returns a field whose value is any string.
func (r *reader) textField(name string, required bool, into *string) field {
	return field{name, required, func(n *node) { *into, _ = r.text(n, name) }}
}

// parsedField returns a field whose value is a string that parse accepts.
func (r *reader) parsedField[T any](name string, required bool, into *T, parse func(string) (T, error)) field {
	return field{name, required, func(n *node) { r.parseInto(n, name, into, parse) }}
}

// listField returns a field whose value is a list of strings that parse accepts.
func (r *reader) listField[T ~string](name string, required bool, into *[]T, parse func(string) (T, error)) field {
	return field{name, required, func(n *node) { *into = r.textList(n, name, parse) }}
}

// whereFrom has hints for the "missing key" error that say where to get the key's value.
var whereFrom = map[string]string{
	"brokers":  ": under this one key, list the line that pim-brokerd init prints on each broker",
	"identity": ": if you meant an existing broker, pim-ssh cluster status shows the names",
}

// object reads a mapping with a fixed set of keys. It reports unknown, repeated and missing required keys. It also
// refuses the keys in the "later" argument, which are reserved for future releases.
func (r *reader) object(n *node, what string, later []string, fields ...field) {
	pairs, ok := r.Pairs(n, what)
	if !ok {
		return
	}

	var names, given []string
	for _, f := range fields {
		names = append(names, f.name)
	}

	for _, e := range pairs {
		given = append(given, e.Key)
		known := slices.Index(names, e.Key)
		switch {
		case known >= 0:
			fields[known].read(e.Value)
		case slices.Contains(later, e.Key):
			r.ReportAt(e.At, "%s is not supported by this release: remove it", e.Key)
		default:
			given = append(given, r.ReportUnknown(e, names)) // a misspelled key is not also reported as missing
		}
	}

	for _, f := range fields {
		if f.required && !slices.Contains(given, f.name) {
			r.Report(n, "missing key %q in %s%s", f.name, what, whereFrom[f.name])
		}
	}
}

// eachKey calls read for each pair of a mapping whose keys are arbitrary names.
func (r *reader) eachKey(n *node, what string, read func(e yamlfile.Pair)) {
	pairs, _ := r.Pairs(n, what)
	for _, e := range pairs {
		read(e)
	}
}

// text reads a scalar that is text.
func (r *reader) text(n *node, what string) (string, bool) {
	if n.Kind != yamlfile.Text {
		r.Report(n, "%s must be text, not %s%s", what, n.Kind, when(n.Is(yamlfile.Bool, yamlfile.Number), ": put it in quotes"))
		return "", false
	}
	return n.Text, true
}

// textList reads a list of text without repetitions, and returns it sorted.
func (r *reader) textList[T ~string](n *node, what string, parse func(string) (T, error)) []T {
	list := []T{}
	held := map[T]bool{}
	for _, item := range r.sequence(n, what, "such as [a, b]") {
		written, is := r.text(item, "each of "+what)
		if !is {
			continue
		}
		member, err := parse(written)
		switch {
		case err != nil:
			r.Report(item, "%v", err)
		case held[member]:
			r.Report(item, "%q is listed twice in %s", yamlfile.Shorten(string(member)), what)
		default:
			list = append(list, member)
			held[member] = true
		}
	}
	slices.Sort(list)
	return list
}

// parseInto reads text with a parser and stores the result.
func (r *reader) parseInto[T any](n *node, what string, into *T, parse func(string) (T, error)) {
	written, is := r.text(n, what)
	if !is {
		return
	}
	value, err := parse(written)
	if err != nil {
		r.Report(n, "%v", err)
		return
	}
	*into = value
}

var numberGrammar = text.LazyRegexp(`^(0|[1-9][0-9]{0,3})$`)

// number reads a whole number below 10000 in plain decimal digits.
func (r *reader) number(n *node, what string) int {
	if n.Kind != yamlfile.Number || !numberGrammar().MatchString(n.Text) {
		r.Report(n, "%s must be a whole number such as 2", what)
		return 0
	}
	value, _ := strconv.Atoi(n.Text) // cannot fail with at most four digits
	return value
}

// mapField returns a field whose value maps names to values, such as "roles". Invalid names are reported and skipped.
func (r *reader) mapField[K comparable, V any](name string, required bool, into *map[K]V, parse func(string) (K, error),
	read func(yamlfile.Pair) V) field {
	return field{name, required, func(n *node) {
		values := map[K]V{}
		r.eachKey(n, name, func(e yamlfile.Pair) {
			key, err := parse(e.Key)
			if err != nil {
				r.ReportAt(e.At, "%v", err)
				return
			}
			values[key] = read(e)
		})
		*into = values
	}}
}

// oneOf reads a string, and reports an error unless it is one of the given choices. The caller must pass at least two
// choices.
func (r *reader) oneOf[T ~string](n *node, what string, words ...T) T {
	written, is := r.text(n, what)
	if is && !slices.Contains(words, T(written)) {
		last := len(words) - 1
		r.Report(n, "%s must be %s or %s, not %q%s", what, list(words[:last]), words[last], yamlfile.Shorten(written),
			didYouMean(written, text.Strings(words)))
	}
	return T(written)
}

// sequence returns the items of a YAML list. For any other node it reports the error "<what> must be a list <shape>".
func (r *reader) sequence(n *node, what, shape string) []*node {
	if n.Kind != yamlfile.List {
		r.Report(n, "%s must be a list %s, not %s", what, shape, n.Kind)
		return nil
	}
	return n.Items
}

// textOf returns the value of a text node, and "" for any other node.
func textOf(n *node) string {
	if n.Is(yamlfile.Text) {
		return n.Text
	}
	return ""
}
