package policyfile

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Set writes a value, which is one line of YAML, at a path of keys. It creates the keys that are missing.
func (e *Editor) Set(value string, path ...string) {
	if e.err != nil {
		return
	}
	pair := e.pairAt(path)
	if pair == nil {
		e.create(value, path)
		return
	}

	old := spanOf(pair.Value)
	switch {
	case old.start == old.end: // nothing follows the colon
		e.replace(pair, old.start, old.end, " "+value)
	case len(pair.Value.Items) > 0 && !pair.Value.InBrackets: // a block-style list or mapping, on the lines below the key
		colon := pair.Key.End + strings.Index(e.text[pair.Key.End:], ":") + 1
		lines := e.lines(old)
		e.replace(pair, colon, lines.end, " "+value+e.text[colon:lines.start])
	default:
		e.replace(pair, old.start, old.end, value)
	}
}

// Append adds an item to the list at a path, unless the list already contains that item. The item must be one line of
// YAML.
func (e *Editor) Append(item string, path ...string) {
	list := e.find(path...)
	if !list.Is(yamlfile.List) {
		e.Set("["+item+"]", path...)
	} else if !slices.ContainsFunc(list.Items, func(n *node) bool { return Word(n.Text) == item }) {
		e.add(list, item)
	}
}

// Remove removes the mapping key or list item at a path, if it exists.
func (e *Editor) Remove(path ...string) {
	last := len(path) - 1
	e.change(e.find(path[:last]...), names(path[last]))
}

// AddBroker adds a broker to the file.
func (e *Editor) AddBroker(name statement.BrokerName, b policy.Broker) {
	e.Set(BrokerEntry(b, Word), "brokers", string(name))
}

// BrokerEntry returns a broker's entry in policy.yaml as one line. The quote function makes each value valid YAML.
func BrokerEntry(b policy.Broker, quote func(string) string) string {
	return fmt.Sprintf("{address: %s, identity: %s, ca: %s, log: %s%s}", quote(b.Address), quote(string(b.Identity)),
		quote(string(b.CA)), quote(string(b.Log)), when(b.Seal != "", ", seal: "+quote(string(b.Seal))))
}

// pairAt returns the key at a path with its value, or nil.
func (e *Editor) pairAt(path []string) *node {
	last := len(path) - 1
	if parent := e.find(path[:last]...); parent.Is(yamlfile.Mapping) {
		for _, pair := range parent.Items {
			if sameText(pair.Key, path[last]) {
				return pair
			}
		}
	}
	return nil
}

// create writes a value at a path that does not exist yet, adding each missing key. It uses braces if the parent
// mapping does, and otherwise indented lines.
func (e *Editor) create(value string, path []string) {
	have := len(path) - 1
	for have > 0 && e.find(path[:have]...) == nil {
		have--
	}

	missing := path[have:]
	parent := e.find(path[:have]...)
	isMapping := parent.Is(yamlfile.Mapping)
	switch {
	case !isMapping && have == 0:
		e.err = fmt.Errorf("%s is not a policy", e.name)
	case !isMapping:
		e.Set("{"+flowPair(value, missing)+"}", path[:have]...)
	case parent.InBrackets:
		e.add(parent, flowPair(value, missing))
	// A new top-level key goes at the very end of the file. Any comments there belong to the last section, and must
	// stay with it.
	case have == 0:
		e.insertLines(parent, e.end, "\n"+blockPair(value, missing, e.indentOf(parent)))
	default:
		e.add(parent, strings.TrimSpace(blockPair(value, missing, e.indentOf(parent))))
	}
}

func (e *Editor) indentOf(n *node) int { return n.Start - e.lines(spanOf(n)).start }

// flowPair writes "a: {b: value}".
func flowPair(value string, keys []string) string {
	if len(keys) > 1 {
		value = "{" + flowPair(value, keys[1:]) + "}"
	}
	return Word(keys[0]) + ": " + value
}

// blockPair writes each key on a line of its own.
func blockPair(value string, keys []string, indent int) string {
	key := strings.Repeat(" ", indent) + Word(keys[0]) + ":"
	if len(keys) > 1 {
		return key + "\n" + blockPair(value, keys[1:], indent+2)
	}
	return key + " " + value
}
