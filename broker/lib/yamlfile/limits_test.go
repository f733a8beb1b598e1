package yamlfile

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/goccy/go-yaml/lexer"

	"pim-ssh/broker/brokertest/soak"
)

// TestThreat_MaliciousYAMLIsRefusedQuickly reads files that could make a parser recurse deeply, expand or take very
// long.
func TestThreat_MaliciousYAMLIsRefusedQuickly(t *testing.T) {
	maxTokens := maxTokens
	maxKeys := maxKeys
	if !soak.On { // the full sizes take many seconds; TestLimitsOnYAMLPunctuationKeysAndEmptyValuesAreExact checks the limits themselves
		maxTokens = 1000
		maxKeys = 100
	}
	half := maxTokens - 10
	for what, text := range map[string]string{
		"open brackets":                strings.Repeat("[", half),
		"open braces":                  strings.Repeat("{", half),
		"pairs of brackets":            "a: " + strings.Repeat("[]", half/2),
		"entries in entries":           strings.Repeat("- ", half/2),
		"complex keys":                 strings.Repeat("? ", half/2),
		"deeper and deeper":            staircase(min(maxKeys, 700)),
		"anchors":                      strings.Repeat("&a ", half/3),
		"aliases":                      strings.Repeat("*a ", half/3),
		"one long word":                strings.Repeat("a", half),
		"one long quote":               `"` + strings.Repeat(`\"`, half/2),
		"documents":                    strings.Repeat("---\n", half/4),
		"pairs up to the limit":        "a: " + strings.Repeat("[]", maxTokens/2-2),
		"keys up to the limit":         strings.Repeat("a: ", maxTokens/2-2),
		"keys in braces":               "a: {" + strings.Repeat("a: ", maxTokens/2-2),
		"keys in braces, lines":        "a: {" + strings.Repeat("a:\n ", maxTokens/2-2),
		"lists in lists":               "a: " + strings.Repeat("[[],", maxTokens/3-2),
		"many short lists":             "a: [" + strings.Repeat("[],", maxTokens/3-2) + "]",
		"brackets to the last byte":    strings.Repeat("[", min(11*maxTokens, MaxSize)),
		"a long key above many values": strings.Repeat("a", half) + ": [" + strings.Repeat("b,", half/4) + "]",
		"many empty items":             "a:\n" + strings.Repeat("-\n", half/2),
		"many keys without values":     strings.Repeat("- {a, b, c}\n", half/10),
		"many empty values":            strings.Repeat("- a:\n  b:\n", half/6),
		"tags":                         strings.Repeat("!a ", half/3),
		"the largest mapping":          manyKeys(maxKeys),
		"many pairs in braces":         "a: [" + strings.Repeat("{a: b},", maxTokens/6-2) + "]",
		"many lines of a list":         "a:\n" + strings.Repeat("- b\n", maxTokens/2-2),
		"many lines of keys":           manyKeys(maxTokens/3 - 2),
		"one key many times":           strings.Repeat("a: b\n", min(maxKeys, 2000)),
		"many keys":                    manyKeys(maxKeys * 2 / 3),
		"colons":                       strings.Repeat(":", half),
		"newlines":                     strings.Repeat("\n", half),
		"comments":                     strings.Repeat("#\n", half/2),
		"more than the limit":          strings.Repeat("# more\n", MaxSize/6),
		"controls":                     strings.Repeat("\x00", half),
		"bytes that are no text":       strings.Repeat("\xff", half),
	} {
		t.Run(what, func(t *testing.T) {
			start := processorTime(t)
			before := allocated()
			r := Reader{Name: "policy.yaml"}
			r.Parse([]byte(text))
			var found Errors
			err := Decode("broker.yaml", []byte(text), nil, new(settings))
			if (err != nil && !errors.As(err, &found)) || len(found) > 2*maxProblems || r.Problems() > maxProblems {
				t.Errorf("%d problems reported: %.80v", len(found), err)
			}
			if err == nil && strings.Trim(text, "#-\n") != "" {
				t.Error("accepted")
			}
			if took := processorTime(t) - start; took > time.Minute {
				t.Errorf("took %s", took)
			}
			if used := allocated() - before; used > 4<<30 {
				t.Errorf("allocated %d MiB", used>>20)
			}
		})
	}
}

// limit is a test case for a size limit. file(n) grows with n, and file(most) is the largest file within the limit.
type limit struct {
	file func(n int) string
	most int
	says string
}

func repeated(before, each, after string) func(int) string {
	return func(n int) string { return before + strings.Repeat(each, n) + after }
}

func checkLimits(t *testing.T, limits map[string]limit) {
	t.Helper()
	for what, l := range limits {
		var within, beyond Reader
		if !within.tokenize(l.file(l.most)) {
			t.Errorf("%s, at the limit: %v", what, within.Err())
		}
		if beyond.tokenize(l.file(l.most+1)) || !strings.Contains(beyond.problems.Error(), l.says) {
			t.Errorf("%s, beyond the limit: got %v, want %q", what, beyond.problems, l.says)
		}
	}
}

func TestYAMLNestingAndKeyLengthLimitsAreExact(t *testing.T) {
	const missing, long = "commas or line breaks are missing", "bytes long"
	key := strings.Repeat("k", 200)
	twoAbove := key + ": 1\n" + key + ":\n  - " + key + ":\n      "
	checkLimits(t, map[string]limit{
		"brackets":                        {repeated("a: [[]]\nb: ", "[", ""), maxNested, nestedTooDeeply},
		"braces":                          {repeated("", "{", ""), maxNested, nestedTooDeeply},
		"keys in keys":                    {staircase, maxDepth, nestedTooDeeply},
		"the indent of an item":           {repeated("a:\n", " ", "- b\n"), maxIndent - 1, nestedTooDeeply},
		"the indent of a complex key":     {repeated("a:\n", " ", "? b\n"), maxIndent - 1, nestedTooDeeply},
		"a long key":                      {repeated("", "k", ": v\n"), maxPath, long},
		"a key below others":              {repeated(twoAbove, "k", ": v\n"), maxPath - 400, long},
		"a key below a list's key":        {repeated(key+":\n- "+key+": 1\n-     ", "k", ": v\n"), maxPath - 200, long},
		"a key after a list":              {repeated(key+":\n  a: []\n  ", "k", ": v\n"), maxPath - 200, long},
		"a key in braces":                 {repeated(key+": {"+key+": 1, ", "k", ": v}\n"), maxPath - 200, long},
		"a key in braces on a later line": {repeated("  "+key+": {\n", "k", ": v}\n"), maxPath - 200, long},
		"a key after closed braces":       {repeated(key+": [{"+key+": 1}, [{", "k", ": v}]]\n"), maxPath - 200, long},
		"a key after an inner list":       {repeated("{"+key+": [[], {", "k", ": v}]}\n"), maxPath - 200, long},
		"lists without commas":            {repeated("a: [[], []", "[]", "]"), maxMissing, missing},
		"mappings without commas":         {repeated("a: [{}", "{}", "]"), maxMissing, missing},
		"keys on one line":                {repeated("a: 1\nb: ", "c: ", "d"), maxMissing, missing},
		"keys in braces without commas":   {repeated("a: {b: 1, c: 1\n", " d: 1\n", "}"), maxMissing, missing},
	})
}

func TestOnlyEmptyYAMLValuesCountTowardTheLimitOnEmptyValues(t *testing.T) {
	for file, want := range map[string]int{
		"a: 1\nb:\n  c: 2\nd:\n- 3\n-\n  4\n- - 5\ne: [6, 7]\nf: {g: 8, h: [9], i: {j: 0}}\n": 0,
		"a: {[b], {c: 1}, d: 1}\n": 0,
		"{a\n  : 1}\n":             0,
		"{a:\n  1}\n":              0,
		"{}\n":                     0,
		": a\n":                    0,
		"a:\nb: 1\n":               1,
		"a:\n  b:\nc: 1\n":         1,
		"- a:\n- b\n":              1,
		"-\n- a\n":                 1,
		"a:\n  -\nb: 1\n":          1,
		"{a: , b: }\n":             2,
		"[a: ]\n":                  1,
		"{a, b, c}\n":              3,
		"a: &b 1\n":                1,
		"a: !b 1\n":                1,
		"? a\n":                    1,
	} {
		var shape outline
		for _, token := range lexer.Tokenize(file) {
			shape.add(token)
		}
		if shape.empty != want {
			t.Errorf("%q has %d empty values, want %d", file, shape.empty, want)
		}
	}
}

func TestLimitsOnYAMLPunctuationKeysAndEmptyValuesAreExact(t *testing.T) {
	checkLimits(t, map[string]limit{
		"punctuation":  {repeated("#", "#", ""), 2*maxTokens - 1, "lines and punctuation marks"},
		"keys":         {manyKeys, maxKeys, "this mapping has more than"},
		"empty values": {repeated("", "- # a comment is no value\n", "- a\n"), maxEmpty, "empty values"},
	})
}

func TestYAMLFileSizeAndTokenLimitsAreExact(t *testing.T) {
	checkLimits(t, map[string]limit{"tokens": {repeated("[", ",", ""), maxTokens - 1, "YAML tokens"}})
	for size, want := range map[int]bool{MaxSize: true, MaxSize + 1: false} {
		if _, ok := new(Reader).decodeText(make([]byte, size)); ok != want {
			t.Errorf("a file of %d bytes is accepted: %t", size, ok)
		}
	}
}

// processorTime returns the processor time of this process, which other load on the machine does not change.
func processorTime(t *testing.T) time.Duration {
	t.Helper()
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		t.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// allocated returns the bytes that this process has allocated so far, including those that were freed.
func allocated() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.TotalAlloc
}

// staircase returns YAML with nested mappings, each indented one column more.
func staircase(steps int) string {
	var b strings.Builder
	for i := range steps {
		b.WriteString(strings.Repeat(" ", i) + "a:\n")
	}
	return b.String()
}

func manyKeys(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "key%d: 1\n", i)
	}
	return b.String()
}
