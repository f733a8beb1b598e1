package cmd

import (
	"slices"
	"strings"
	"testing"
)

func TestNoProgramImportsTestSupport(t *testing.T) {
	all, _ := sources(t)
	for _, s := range all {
		for _, path := range imports(s.file) {
			if slices.Contains(testSupport, strings.TrimPrefix(path, "pim-ssh/")) && !s.test && !slices.Contains(testSupport, s.pkg) {
				t.Errorf("%s imports %s: test support stays out of programs", s.path, path)
			}
		}
	}
}
