package cmd

import (
	"go/build/constraint"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// suiteCall matches an argument of .ci/suite in the Makefile.
var suiteCall = regexp.MustCompile(`"(?:-only (\S+) )?-tags ([\w,]+) ([^"]*)"`)

// A test file with a mistyped tag, or with tags that no target sets together, would never run.
func TestEveryTestBelongsToAMakeTarget(t *testing.T) {
	makefile, err := os.ReadFile("../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	if name := regexp.MustCompile(`Test[A-Z(]\w*|-skip`).Find(makefile); name != nil {
		t.Errorf("the Makefile selects tests by name (%s): use a build tag", name)
	}
	calls := suiteCall.FindAllStringSubmatch(string(makefile), -1)
	all, _ := sources(t)
	for _, s := range all {
		if !s.test {
			continue
		}
		needs := buildConstraint(t, s)
		isRun := slices.ContainsFunc(calls, func(call []string) bool { return callRuns(call, s.pkg, needs) })
		isRunInTheLab := s.pkg == "pam/agent" && needs.String() == "root && onhost" // by TestRandomGrantSequencesLeaveCorrectStateOnRealHost
		if !isRun && !isRunInTheLab {
			t.Errorf("no make target runs %s (%s): use tags from the table in packaging/doc/dev/testing.md, "+
				"or add a call of .ci/suite to the Makefile", s.path, needs)
		}
	}
}

// buildConstraint returns a file's go:build constraint. For a file without one it returns "linux", which all tests need.
func buildConstraint(t *testing.T, s source) constraint.Expr {
	t.Helper()
	line := "//go:build linux"
	for _, group := range s.file.Comments {
		for _, comment := range group.List {
			if constraint.IsGoBuild(comment.Text) {
				line = comment.Text
			}
		}
	}
	needs, err := constraint.Parse(line)
	if err != nil {
		t.Fatalf("%s has an invalid build constraint: %v", s.path, err)
	}
	return needs
}

// callRuns reports whether a match of suiteCall runs the tests of a file in the package pkg.
func callRuns(call []string, pkg string, needs constraint.Expr) bool {
	only := call[1]
	arguments := strings.Fields(call[3])
	tags := append(strings.Split(call[2], ","), "linux", "unix")
	if slices.Contains(tags, "soak") {
		only = "soak" // make soak runs nearly all tests, but count it only for those with the tag soak
	}
	firstChoice, _, _ := strings.Cut(needs.String(), "||")
	isSelected := regexp.MustCompile(strings.ReplaceAll(only, ",", "|")).MatchString(firstChoice)
	isCompiled := needs.Eval(func(tag string) bool { return slices.Contains(tags, tag) })
	hasPackage := slices.ContainsFunc(arguments, func(pattern string) bool {
		parent, isTree := strings.CutSuffix(pattern, "...")
		return pattern == "./"+pkg || (isTree && strings.HasPrefix("./"+pkg+"/", parent))
	})
	return isSelected && isCompiled && hasPackage
}
