package yamlfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Error is one problem in a file. Line and Column count from 1.
type Error struct {
	File         string
	Line, Column int
	Msg          string
}

// Error returns "policy.yaml:12:5: unknown key …".
func (e Error) Error() string { return fmt.Sprintf("%s:%d:%d: %s", e.File, e.Line, e.Column, e.Msg) }

// Errors lists the problems in a file.
type Errors []Error

// Error returns one problem per line.
func (e Errors) Error() string {
	lines := make([]string, len(e))
	for i, one := range e {
		lines[i] = one.Error()
	}
	return strings.Join(lines, "\n")
}

// Sort orders the problems by line and column.
func (e Errors) Sort() {
	slices.SortStableFunc(e, func(a, b Error) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
}
