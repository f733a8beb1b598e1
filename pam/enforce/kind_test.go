package enforce

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// foundIDs returns the ids of all findings in the source of enforce and doctor: the arguments of the functions that
// make findings, and the ids in doctor's table of versions.
func foundIDs(t *testing.T) []string {
	t.Helper()
	at := map[string]int{"finding": 0, "newFinding": 0, "findingAbout": 1}
	var ids []string
	for _, pattern := range []string{"*.go", "../doctor/*.go"} {
		files, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			ast.Inspect(parsed, func(n ast.Node) bool {
				var text ast.Expr
				least := ""
				switch n := n.(type) {
				case *ast.CallExpr:
					if name, is := n.Fun.(*ast.Ident); is {
						if i, finds := at[name.Name]; finds {
							text = n.Args[i]
						}
					}
				case *ast.CompositeLit:
					if len(n.Elts) > 0 {
						text, least = n.Elts[0], "version_"
					}
				}
				if literal, is := text.(*ast.BasicLit); is && literal.Kind == token.STRING {
					if id, _ := strconv.Unquote(literal.Value); strings.HasPrefix(id, least) {
						ids = append(ids, id)
					}
				}
				return true
			})
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// TestEveryFindingHasAMeaning also checks that the table has only known kinds, and no id that nothing reports.
func TestEveryFindingHasAMeaning(t *testing.T) {
	ids := foundIDs(t)
	if len(ids) < 50 {
		t.Fatalf("only %d ids are found: %q", len(ids), ids)
	}
	for _, id := range ids {
		if _, known := meanings[id]; !known {
			t.Errorf("%s has no kind: write it into meanings", id)
		}
	}
	kinds, parts := []Kind{Written, Mended, Widens, OtherWay, Unread, Unfit, Connection},
		[]string{string(Logins), string(Sudo), string(SudoRules), string(Groups), string(OneAccount)}
	for name, m := range meanings {
		id, _, _ := strings.Cut(name, " ")
		if !slices.Contains(ids, id) {
			t.Errorf("%s: nothing finds it", id)
		}
		if !slices.Contains(kinds, m.Kind) || m.Why == "" || m.Kind == Widens && m.Withholds == "" {
			t.Errorf("%s: %+v", name, m)
		}
		for _, part := range strings.Fields(string(m.Withholds)) {
			if !slices.Contains(parts, part) {
				t.Errorf("%s withholds %q, which is no part of a grant", name, part)
			}
		}
	}
}

// TestMeaningOf includes ids with several meanings and an unknown id, which must not keep anybody out.
func TestMeaningOf(t *testing.T) {
	for name, want := range map[[2]string]Part{
		{"pam_not_called", "sudo"}: SudoRules, {"pam_not_called", "cron"}: Groups,
		{"pam_common", "common-session"}: Logins, {"pam_common", "common-account"}: "",
		{"sshd_overruled", aboutKeyword("AuthorizedPrincipalsFile")}: Logins,
		{"sshd_overruled", aboutKeyword("AuthorizedKeysFile")}:       "",
		{"of_a_later_version", ""}:                                   "",
		{"sudoers_rule_behind_deny", ""}:                             Sudo,
		{"sudoers_rule_behind_deny", aboutService}:                   "",
	} {
		if got := MeaningOf(name[0], name[1]); got.Withholds != want {
			t.Errorf("%v: %+v, want %q", name, got, want)
		}
	}
}

// sshd skips names that begin with a dot. An editor's lock file is a link to nothing, and does not make the
// configuration unreadable.
func TestEditorLockFilesAreSkipped(t *testing.T) {
	dir := t.TempDir()
	err := errors.Join(os.WriteFile(filepath.Join(dir, "a.conf"), []byte("Port 1\n"), 0o600),
		os.Symlink("root@db1.1234:1", filepath.Join(dir, ".#a.conf")),
		os.WriteFile(filepath.Join(dir, ".b.conf"), []byte("Port 2\n"), 0o600),
		os.Mkdir(filepath.Join(dir, ".c"), 0o700),
		os.WriteFile(filepath.Join(dir, ".c", "c.conf"), []byte("Port 3\n"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	for patterns, want := range map[string]string{"*.conf": "1", ".*.conf": "", "*/*.conf": "", ".c/*.conf": "3",
		".b.conf": "2"} {
		main := filepath.Join(t.TempDir(), "main")
		if err := os.WriteFile(main, []byte("Include "+dir+"/"+patterns+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		all, err := directives(main)
		if patterns == ".*.conf" {
			if err == nil {
				t.Error("a pattern that begins with a dot finds the lock")
			}
			continue
		}
		var got []string
		for _, d := range all {
			got = append(got, d.value)
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: %q, %v, want %q", patterns, got, err, want)
		}
	}
}
