package yamlfile

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"pim-ssh/broker/brokertest/soak"
)

// TestThreat_MaliciousYAMLIsRefusedQuickly reads files that could make a parser recurse deeply, expand or take very
// long.
func TestThreat_MaliciousYAMLIsRefusedQuickly(t *testing.T) {
	marks := maxMarks
	if !soak.On { // the full sizes take many seconds; TestYAMLLimitsAreExact checks the limits themselves
		marks = 2000
	}
	half := marks/2 - 10
	for what, text := range map[string]string{
		"open brackets":                strings.Repeat("[", half),
		"open braces":                  strings.Repeat("{", half),
		"pairs of brackets":            "a: " + strings.Repeat("[]", half/2),
		"entries in entries":           strings.Repeat("- ", half/2),
		"complex keys":                 strings.Repeat("? ", half/2),
		"deeper and deeper":            staircase(700),
		"anchors":                      strings.Repeat("&a ", half/3),
		"aliases":                      strings.Repeat("*a ", half/3),
		"one long word":                strings.Repeat("a", half),
		"one long quote":               `"` + strings.Repeat(`\"`, half/2),
		"documents":                    strings.Repeat("---\n", half/4),
		"pairs up to the limit":        "a: " + strings.Repeat("[]", marks/2-2),
		"keys up to the limit":         strings.Repeat("a: ", marks/2-2),
		"keys in braces":               "a: {" + strings.Repeat("a: ", marks/2-2),
		"keys in braces, lines":        "a: {" + strings.Repeat("a:\n ", marks/2-2),
		"lists in lists":               "a: " + strings.Repeat("[[],", marks/3-2),
		"many short lists":             "a: [" + strings.Repeat("[],", marks/3-2) + "]",
		"brackets to the last byte":    strings.Repeat("[", min(11*marks, MaxSize)),
		"a long key above many values": strings.Repeat("a", half) + ": [" + strings.Repeat("b,", half/4) + "]",
		"many empty items":             "a:\n" + strings.Repeat("-\n", half/2),
		"many keys without values":     strings.Repeat("- {a, b, c}\n", half/10),
		"many empty values":            strings.Repeat("- a:\n  b:\n", half/6),
		"tags":                         strings.Repeat("!a ", half/3),
		"the largest mapping":          manyKeys(marks / 3),
		"many pairs in braces":         "a: [" + strings.Repeat("{a: b},", marks/6-2) + "]",
		"many lines of a list":         "a:\n" + strings.Repeat("- b\n", marks/2-2),
		"one key many times":           strings.Repeat("a: b\n", half),
		"one long key":                 strings.Repeat("a", 5*marks) + ": b",
		"missing spaces":               "a: [" + strings.Repeat("{b:[]},", marks/70) + "]",
		"comments between keys":        strings.Repeat("a:\n  b: c\n# d\n", marks/7),
		"aliases of aliases":           aliasesOfAliases(),
		"aliases of a long text":       "listen: &a " + strings.Repeat("a", marks) + "\nb: [" + strings.Repeat("*a,", half) + "]",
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

func TestYAMLLimitsAreExact(t *testing.T) {
	nested := func(open, close string) func(int) string {
		return func(n int) string { return strings.Repeat(open, n) + strings.Repeat(close, n) }
	}
	for what, l := range map[string]limit{
		"brackets":       {nested("[", "]"), maxNested, nestedTooDeeply},
		"braces":         {nested("{a: ", "}"), maxNested, nestedTooDeeply},
		"keys in keys":   {staircase, maxDepth, nestedTooDeeply},
		"items in items": {repeated("", "- ", "a"), maxDepth, nestedTooDeeply},
		"punctuation":    {repeated("a ", "#", ""), maxMarks, "lines and punctuation marks"},
		"bytes":          {repeated("", "a", ""), MaxSize, "bytes, but the limit is"},
	} {
		var within, beyond Reader
		if within.Parse([]byte(l.file(l.most))) == nil {
			t.Errorf("%s, at the limit: %v", what, within.Err())
		}
		if beyond.Parse([]byte(l.file(l.most+1))) != nil || !strings.Contains(beyond.problems.Error(), l.says) {
			t.Errorf("%s, beyond the limit: got %v, want %q", what, beyond.problems, l.says)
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
