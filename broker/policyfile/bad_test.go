package policyfile

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/txtar"

	"pim-ssh/broker/policy"
)

// A badTable is a file of cases. Each case edits a valid policy, the base, and lists the problems that result:
//
//	-- duration_zero --
//	-     longest: 4h
//	+     longest: 0s
//	# want: policy.yaml:30:14: the message
//
// An edit is a diff without line numbers. Each line starts with "- ", "+ " or two spaces, and a line "..." separates
// two edits. An edit that has only "+" lines appends them. For invisible characters, put a Go string directly after the
// sign: +"\tkey: value". The flag -update writes the "# want:" lines.
type badTable struct{ path, basePath string }

var badTables = []badTable{
	{"testdata/bad/plain.txt", "testdata/bad/plain.yaml"},
	{"testdata/bad/sso.txt", "testdata/bad/sso.yaml"},
	{"testdata/bad/breakglass.txt", "testdata/bad/breakglass.yaml"},
	{"testdata/bad/whole.txt", os.DevNull},
}

func TestBadPolicyFixturesStartFromValidPolicies(t *testing.T) {
	for _, file := range cases(t, "testdata/bad/*.yaml") {
		if _, err := Read(file, content(t, file)); err != nil {
			t.Error(err)
		}
	}
}

func TestThreat_InvalidPolicyFilesAreRefusedWithExpectedErrors(t *testing.T) {
	count := 0
	for _, table := range badTables {
		archive := txtar.Parse(content(t, table.path))
		count += len(archive.Files)
		for i, c := range archive.Files {
			t.Run(c.Name, func(t *testing.T) {
				text := table.policy(t, c)
				doc, err := Read("policy.yaml", text)
				if err == nil {
					t.Fatalf("this policy was accepted:\n%s", text)
				}
				if diff := cmp.Diff(policy.Document{}, doc, unindexed); diff != "" {
					t.Errorf("a document was returned with the error: %s", diff)
				}

				got := wantMark + strings.ReplaceAll(err.Error(), "\n", "\n"+wantMark)
				edits, want := split(c.Data)
				if *update {
					archive.Files[i].Data = []byte(string(edits) + got + "\n\n")
				} else if diff := cmp.Diff(strings.TrimRight(want, "\n"), got); diff != "" {
					t.Errorf("-want +got\n%s\nin this policy:\n%s", diff, text)
				}
			})
		}
		if *update {
			write(t, table.path, txtar.Format(archive))
		}
	}
	if count < 400 {
		t.Errorf("only %d cases", count)
	}
}

// policy returns the policy file of a case, with the expected problems as comments at its end.
func (table badTable) policy(t testing.TB, c txtar.File) []byte {
	t.Helper()
	edits, want := split(c.Data)
	text := "\n" + string(content(t, table.basePath)) // now every line follows a newline
	for edit := range strings.SplitSeq(string(edits), "\n...\n") {
		before, after := parseEdit(t, edit)
		if before == "" {
			text += after
			continue
		}
		if n := strings.Count(text, "\n"+before); n != 1 {
			t.Fatalf("%s: %s has these lines %d times, want once:\n%s", c.Name, table.basePath, n, before)
		}
		text = strings.Replace(text, "\n"+before, "\n"+after, 1)
	}
	return []byte(text[1:] + strings.TrimRight(want, "\n") + "\n")
}

// parseEdit returns the lines that an edit looks for, and the lines that replace them.
func parseEdit(t testing.TB, edit string) (before, after string) {
	t.Helper()
	for line := range strings.Lines(strings.TrimRight(edit, "\n")) {
		text, isPlain := strings.CutPrefix(strings.TrimSuffix(line[1:], "\n"), " ")
		if !isPlain {
			var err error
			if text, err = strconv.Unquote(text); err != nil {
				t.Fatalf("%q: want a space or a Go string after the sign", line)
			}
		}

		switch line[0] {
		case '-':
			before += text + "\n"
		case '+':
			after += text + "\n"
		case ' ':
			before += text + "\n"
			after += text + "\n"
		default:
			t.Fatalf("%q must start with -, + or a space", line)
		}
	}
	return before, after
}
