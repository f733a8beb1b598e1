package yamlfile

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/lexer"
)

func TestParseRefusesMisleadingYAMLSuchAsAnchorsAndTags(t *testing.T) {
	for file, want := range map[string]string{
		"":                                     "1:1: the file is empty",
		"a: &b c\n":                            "1:4: anchors (&)",
		"a: *b\n":                              "1:4: aliases (*)",
		"a: !!str b\n":                         "1:4: tags (!)",
		"<<: {a: b}\n":                         "1:1: merge keys (<<)",
		"? a\n":                                "1:1: complex keys (?)",
		"|\n  b\n  c\n":                        "1:1: block text (|)",
		"a: |\n  b\n  c\n":                     "1:4: block text (|)",
		"ca: >\n  b\n  c\n":                    "1:5: folded text (>)",
		"- ca\n- |\n  b\n":                     "2:3: block text (|)",
		"- a\n  - b\n":                         "2:6: text that spans several lines",
		"a: 'b\n  c: d\n  e'\n":                "1:4: text that spans several lines",
		"a: \"\\u00e9\n  c: d\"\n":             "1:4: text that spans several lines",
		"a: \"b\n  'c d' : e\"\n":              "1:4: text that spans several lines",
		"a: 'b\n  # c'\n":                      "1:4: text that spans several lines",
		"- a\n  -b # c\n":                      "2:9: text that spans several lines",
		"a: {b: c\n  d: e}\n":                  "2:3: invalid YAML",
		"a: [/bin/b\n  /bin/c]\n":              "1:5: text that spans several lines",
		"- ssh-rsa AAAA b\n  ssh-rsa AAAA c\n": "1:3: text that spans several lines",
		"a:\n\tb: c # d\n":                     "2:1: U+0009 is a tab",
		"a: b\n---\nc: d\n":                    "2:1: a second YAML document",
		"a: b\n...\nc: d\n":                    "2:1: the document end marker",
		"a: b # \xff\n":                        "1:1: invalid UTF-8",
		"a: b\r# c\n":                          "1:1: a CR without LF",
		"a: b\n\u200bc: d\n":                   "2:1: U+200B is a tab, a control character or an invisible character",
		"a: b # \u202e\n":                      "1:8: U+202E is",
		"a: \"b\n":                             "1:4: invalid YAML: could not find end character",
		"a: [b\n":                              "1:4: invalid YAML",
		strings.Repeat("[", 17) + "*a":         "1:17: " + nestedTooDeeply,
	} {
		r := Reader{Name: "a.yaml"}
		root := r.Parse([]byte(file))
		if root != nil || r.Problems() != 1 || !strings.Contains(r.Err().Error(), "a.yaml:"+want) {
			t.Errorf("%q: got %v and %v, want only %q", file, root, r.Err(), want)
		}
	}
}

func TestParseReadsPlainYAML(t *testing.T) {
	for file, want := range map[string]string{
		"# a comment\n---\na: b\n":          "map[a:b]",
		"ca: |\n  b\n  c\n":                 "map[ca:b\nc\n]",
		"{a: [corp:dba, 9:00-17:00], b: c}": "map[a:[corp:dba 9:00-17:00] b:c]",
		"a: b\n...\n# c\n":                  "map[a:b]",
		"a:\t# b\n\t# c\n  d: e\t#\tf\n":    "map[a:map[d:e]]",
		"a: b\n  c\nd: 'e\n  f'\n":          "map[a:b c d:e f]",
		"a:\n- b\n  --c d\n  -e\n- f\n":     "map[a:[b --c d -e f]]",
		"{a: [b], c:d}":                     "map[a:[b] c:d]",
		"{a: [b: c]}":                       "map[a:[map[b:c]]]",
		"{a: [b :c]}":                       "map[a:[map[b:c]]]",
		`{a: ["b":c]}`:                      "map[a:[map[b:c]]]",
		`{a: [b:[c]]}`:                      "map[a:[map[b:[c]]]]",
		"{a: [b,c,d]}":                      "map[a:[b c d]]",
	} {
		var r Reader
		var got any
		root := r.Parse([]byte(file))
		if r.Err() != nil || yaml.NodeToValue(root, &got) != nil || fmt.Sprint(got) != want {
			t.Errorf("%q: got %#v and %v, want %s", file, got, r.Err(), want)
		}
	}
}

func TestColonInInlineYAMLListIsTextOnlyInShortUnquotedItems(t *testing.T) {
	long := strings.Repeat("b", 999)
	for item, joins := range map[string]bool{long + ":c": true, long + "b:c": false, "[b]:c": false, "b:@c, d": false} {
		tokens := lexer.Tokenize("{a: [" + item + "]}")
		if got := len(joinColons(tokens)) < len(tokens); got != joins {
			t.Errorf("%.20q (%d bytes) is joined: %t", item, len(item), got)
		}
	}
}

func TestYAMLKeysThatAreRepeatedOrNotStringsAreLeftOut(t *testing.T) {
	r := Reader{Name: "a.yaml"}
	pairs, isMapping := r.Pairs(r.Parse([]byte("b: [1]\na:\n  c: d\nb: 3\n7: 4\n")), "the file")
	var keys []string
	for _, pair := range pairs {
		keys = append(keys, pair.Key)
	}
	if !isMapping || !slices.Equal(keys, []string{"b", "a"}) {
		t.Fatalf("got %q, %t", keys, isMapping)
	}
	if _, isMapping := r.Pairs(pairs[0].Value, "b"); isMapping {
		t.Error("a list is taken as a mapping")
	}
	r.Report(pairs[1].Value, "a is wrong")
	const want = `a.yaml:1:4: b must be a mapping (key: value), not a list
a.yaml:3:3: a is wrong
a.yaml:4:1: duplicate key "b": it is already defined on line 1
a.yaml:5:1: key 7 is a number: put it in quotes`
	if r.Err().Error() != want {
		t.Errorf("got:\n%v", r.Err())
	}
}

func TestYAMLErrorsAreLimitedInNumberAndLength(t *testing.T) {
	var r Reader
	r.Parse([]byte(strings.Repeat("\ta\n", 2*maxProblems)))
	if r.Problems() != maxProblems {
		t.Errorf("%d problems", r.Problems())
	}
	if fits := strings.Repeat("a", 60); Shorten(fits) != fits || Shorten(fits+"b") != fits+"…" {
		t.Errorf("got %q and %q", Shorten(fits), Shorten(fits+"b"))
	}
}
