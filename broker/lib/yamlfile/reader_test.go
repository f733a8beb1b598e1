package yamlfile

import (
	"slices"
	"strings"
	"testing"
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
		"- a\n  - b\n":                         "1:3: text that spans several lines",
		"a: 'b\n  c: d\n  e'\n":                "1:4: text that spans several lines",
		"a: \"\\u00e9\n  c: d\"\n":             "1:4: text that spans several lines",
		"a: \"b\n  'c d' : e\"\n":              "1:4: text that spans several lines",
		"a: 'b\n  # c'\n":                      "1:4: text that spans several lines",
		"a: b\n  c: d\n":                       "1:4: text that spans several lines",
		"a: [*.b]\n":                           "1:5: aliases (*)",
		"%YAML 1.2\n---\na: b\n":               "1:1: directives (%)",
		"a: {b: c\n  d: e}\n":                  "2:4: invalid YAML",
		"a: [/bin/b\n  /bin/c]\n":              "1:5: text that spans several lines",
		"- ssh-rsa AAAA b\n  ssh-rsa AAAA c\n": "1:3: text that spans several lines",
		"a:\n\tb: c # d\n":                     "2:1: U+0009 is a tab",
		"a: b\n---\nc: d\n":                    "2:1: a second YAML document",
		"a: b\n...\nc: d\n":                    "2:1: the document end marker",
		"a: b # \xff\n":                        "1:1: invalid UTF-8",
		"a: b\r# c\n":                          "1:1: a CR without LF",
		"a: b\n\u200bc: d\n":                   "2:1: U+200B is a tab, a control character or an invisible character",
		"a: b # \u202e\n":                      "1:8: U+202E is",
		"a: \"b\n":                             "1:4: invalid YAML: found unexpected end of stream",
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

// outline writes a tree on one line.
func outline(n *Node) string {
	var items []string
	for _, item := range n.Items {
		items = append(items, outline(item))
	}
	switch n.Kind {
	case KeyValue:
		return outline(n.Key) + "=" + outline(n.Value)
	case List:
		return "[" + strings.Join(items, "|") + "]"
	case Mapping:
		return "{" + strings.Join(items, "|") + "}"
	}
	return n.Text
}

func TestParseReadsPlainYAML(t *testing.T) {
	for file, want := range map[string]string{
		"# a comment\n---\na: b\n":          "{a=b}",
		"ca: |\n  b\n  c\n":                 "{ca=b\nc\n}",
		"{a: [corp:dba, 9:00-17:00], b: c}": "{a=[corp:dba|9:00-17:00]|b=c}",
		"a: b\n...\n# c\n":                  "{a=b}",
		"a:\t# b\n\t# c\n  d: e\t#\tf\n":    "{a={d=e}}",
		"a: b\n  c\nd: 'e\n  f'\n":          "{a=b c|d=e f}",
		"a:\n- b\n  --c d\n  -e\n- f\n":     "{a=[b --c d -e|f]}",
		"{a: [b], c:d, e:'f', g:h:1}":       "{a=[b]|c=d|e=f|g=h:1}",
		"{a:[b], c:{d:1}}# e":               "{a=[b]|c={d=1}}",
		"{a: [b: c]}":                       "{a=[{b=c}]}",
		`{a: ["b":c]}`:                      "{a=[{b=c}]}",
		`{a: [b:[c]]}`:                      "{a=[{b=[c]}]}",
		"{a: [b,c,d]}":                      "{a=[b|c|d]}",
	} {
		var r Reader
		if root := r.Parse([]byte(file)); root == nil {
			t.Errorf("%q: %v", file, r.Err())
		} else if got := outline(root); got != want {
			t.Errorf("%q: got %q, want %q", file, got, want)
		}
	}
}

func TestUnquotedNamesThatResembleNumbersOrDatesAreText(t *testing.T) {
	for written, want := range map[string]Kind{"7": Number, "007": Number, "0x1f": Number, "1.10": Number, "True": Bool,
		"~": Null, "1e3": Text, "0089": Text, "0X1F": Text, "108234567890123456789": Text, "2027-03-31": Text,
		"no": Text, "'7'": Text} {
		if got := new(Reader).Parse([]byte("- " + written)).Items[0].Kind; got != want {
			t.Errorf("%s is %s, want %s", written, got, want)
		}
	}
}

func TestEachYAMLValueKnowsWhereItIsWritten(t *testing.T) {
	for _, value := range []string{"é b", "b\n  c", `"b\" \u00e9 # c"`, "'b'' ]'", "[]", "{ }", "[b, [c], # ]\n  ]",
		"{b: , c: {d: ']'}}", "[b: c]", "| # b\n  b\n  c"} {
		var r Reader
		root := r.Parse([]byte("é: ü # x\nca: " + value + "\n# y\nz: 1\n"))
		if root == nil {
			t.Errorf("%q: %v", value, r.Err())
		} else if n := root.Items[1].Value; r.Source[n.Start:n.End] != value || n.Place != (Place{2, 5}) {
			t.Errorf("got %q at %v, want %q", r.Source[n.Start:n.End], n.Place, value)
		}
	}
}

// FuzzSpans checks that each quoted scalar, and each list or mapping in brackets, means the same when it is cut out of
// its file. The editor relies on that.
func FuzzSpans(f *testing.F) {
	f.Add("é: [b, 'c''d', {d: \"\\\"\"}, # ]\n  ]\nf:\n- g\n-\n- {h:1, i: }\n")
	f.Fuzz(func(t *testing.T, file string) {
		var r Reader
		var check func(n *Node)
		check = func(n *Node) {
			if n == nil {
				return
			}
			if written := r.Source[n.Start:n.End]; n.Quoted || n.InBrackets {
				alone := new(Reader).Parse([]byte(written))
				if alone == nil || outline(alone) != outline(n) {
					t.Fatalf("%q is not the value %q", written, outline(n))
				}
			}
			for _, part := range append([]*Node{n.Key, n.Value}, n.Items...) {
				check(part)
			}
		}
		check(r.Parse([]byte(file)))
	})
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

func TestMissingColonOrSpaceIsReportedAtItsKey(t *testing.T) {
	for _, source := range []string{"a:\n  b: 1\n  c\n    d: 2\n", "a:\n  b: 1\n  c:2\n  d: 3\n"} {
		r := &Reader{Name: "f"}
		r.Parse([]byte(source))
		if err := r.Err(); err == nil || !strings.HasPrefix(err.Error(), `f:3:3: invalid YAML: expected "key: value"`) {
			t.Errorf("%q: %v", source, err)
		}
	}
}
