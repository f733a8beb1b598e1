package configfiles

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// eachString calls visit for every string in a value. It fails the test if one is empty.
func eachString(t *testing.T, v reflect.Value, name string, visit func(reflect.Value)) {
	switch {
	case name == "Debian.Packages.ListFiles": // Debian uses FileLists instead
	case v.IsZero():
		t.Errorf("%s is not set", name)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			eachString(t, v.Field(i), name+"."+v.Type().Field(i).Name, visit)
		}
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			eachString(t, v.Index(i), name, visit)
		}
	case v.Kind() == reflect.String:
		visit(v)
	}
}

// debianWords returns a pattern for Debian-specific text: the paths, units and commands in Debian(), and the names of
// Debian's tools.
func debianWords(t *testing.T) *regexp.Regexp {
	words := []string{`\bapt\b`, "dpkg", "(?i:debian|ubuntu)", "common-", "pam-auth-update", "linux-gnu",
		"libnss-systemd", "openssh-server", `(start|reload|status|-u) ssh\b`}
	eachString(t, reflect.ValueOf(Debian()), "Debian", func(v reflect.Value) {
		if strings.ContainsAny(v.String(), "/.") {
			words = append(words, regexp.QuoteMeta(v.String())+`(\b|$)`)
		}
	})
	return regexp.MustCompile(strings.Join(words, "|"))
}

func TestFilesGeneratedForAnotherPlatformContainNothingDebianSpecific(t *testing.T) {
	other := Debian()
	n := 0
	eachString(t, reflect.ValueOf(&other).Elem(), "Debian", func(v reflect.Value) {
		n++
		v.SetString("other" + strconv.Itoa(n))
	})
	words := debianWords(t)
	if found := words.FindAllString(files(other), -1); found != nil || !words.MatchString(files(Debian())) {
		t.Errorf("found %q", found)
	}
}

// A string in the code of a host that only fits Debian would be wrong on the next platform.
func TestDebianSpecificStringsAppearInOnlyOneSourceFile(t *testing.T) {
	words := debianWords(t)
	positions := token.NewFileSet()
	inPAM, _ := filepath.Glob("../../*/*.go") // the patterns are valid
	nested, _ := filepath.Glob("../../*/*/*.go")
	inPAM = append(inPAM, nested...)
	inHostd, _ := filepath.Glob("../../../cmd/pim-hostd/*.go")
	if len(inPAM) == 0 || len(inHostd) == 0 {
		t.Fatal("the sources have moved")
	}
	for _, path := range append(inPAM, inHostd...) {
		isTestSupport := strings.Contains(path, "test/") // such as hosttest and agenttest
		if strings.HasSuffix(path, "_test.go") || isTestSupport || path == "../../enforce/configfiles/debian.go" ||
			path == "../../enforce/configfiles/rhel.go" {
			continue
		}
		file, err := parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if literal, is := n.(*ast.BasicLit); is && literal.Kind == token.STRING {
				if text, _ := strconv.Unquote(literal.Value); words.MatchString(text) {
					t.Errorf("%s names %q: take it from plan.Platform", positions.Position(n.Pos()), words.FindString(text))
				}
			}
			return true
		})
	}
}
