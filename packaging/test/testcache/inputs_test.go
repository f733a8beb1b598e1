package testcache

import (
	"slices"
	"testing"
)

func TestListOfTestCacheInputsIncludesTheModulesFiles(t *testing.T) {
	if err := Module(); err != nil {
		t.Error(err)
	}
	names, err := listUncached("../../..")
	if err != nil || !slices.Contains(names, "go.mod") || !slices.Contains(names, "cmd") {
		t.Errorf("%q, %v", names, err)
	}
}
