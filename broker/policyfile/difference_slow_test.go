//go:build slow

package policyfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// TestPolicyDiffReportsChangeToEveryField changes each value of a document in turn, and removes each member of each
// list and mapping.
func TestPolicyDiffReportsChangeToEveryField(t *testing.T) {
	doc := withEveryField(t)
	payload := encode(t, &doc)
	silent := []string{".v", ".kind", ".revision", ".previous"}
	tried := 0
	mutate(t, payload, func(path string, other []byte) {
		changed := new(policy.Document)
		if slices.Contains(silent, path) || statement.DecodeStrict(other, changed) != nil {
			return
		}
		if bytes.Equal(encode(t, changed), payload) || changed.Expires == 0 {
			return
		}
		tried++
		if len(Difference(&doc, changed)) == 0 {
			t.Errorf("a change of %s is not reported", path)
		}
		if len(Difference(changed, &doc)) == 0 {
			t.Errorf("a change of %s, taken back, is not reported", path)
		}
	})
	t.Logf("%d changes", tried)
	if tried < 250 {
		t.Errorf("only %d changes were tried", tried)
	}
}

// mutate calls try with every document that differs from payload in one value, or lacks or gains one member.
func mutate(t *testing.T, payload []byte, try func(path string, other []byte)) {
	t.Helper()
	var tree any
	if err := json.Unmarshal(payload, &tree); err != nil {
		t.Fatal(err)
	}
	emit := func(path string) {
		other, err := json.Marshal(tree)
		if err != nil {
			t.Fatal(err)
		}
		try(path, other)
	}
	walk(tree, "", func(any) {}, emit)
}

// walk visits each value; set writes it back into its parent.
func walk(node any, path string, set func(any), emit func(string)) {
	switch node := node.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(node)) {
			kept := node[name]
			walk(kept, path+"."+name, func(v any) { node[name] = v }, emit)
			delete(node, name)
			emit(path + "." + name)
			node[name] = kept
		}
	case []any:
		for i, member := range node {
			walk(member, fmt.Sprintf("%s[%d]", path, i), func(v any) { node[i] = v }, emit)
			set(slices.Delete(slices.Clone(node), i, i+1))
			emit(path)
			set(node)
		}
		set(append(slices.Clone(node), "zed"))
		emit(path)
		set(node)
	default:
		for _, other := range otherValues(node) {
			set(other)
			emit(path)
			set(node)
		}
	}
}

// otherValues returns replacements for a JSON value. Those that are invalid for the field fail later, when the document
// is decoded.
func otherValues(leaf any) []any {
	switch leaf := leaf.(type) {
	case bool:
		return []any{!leaf}
	case float64:
		return []any{leaf + 1}
	case string:
		return []any{leaf + "x", "none", "totp", "2001:db8:1::/48", "2028-01-01T00:00:00Z", string(key("other")),
			"2031-01-01T00:00:00Z"}
	}
	return nil
}
