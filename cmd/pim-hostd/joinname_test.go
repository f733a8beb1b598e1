package main

import (
	"strings"
	"testing"
)

func TestJoinWarnsOfAMistypedName(t *testing.T) {
	if got := otherNameWarning("db11", "db1"); !strings.Contains(got, "called db1,") || !strings.Contains(got, "host remove db11,") {
		t.Errorf("another name: %q", got)
	}
	if got := otherNameWarning("db1", "DB1.example.com"); got != "" {
		t.Errorf("the same name with a domain: %q", got)
	}
}
