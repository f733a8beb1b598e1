package policy

import (
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
)

// Problem is a validation error or a warning about a policy. Path locates it by field names and map keys, such as
// ["roles", "db-admin", "longest"]. A list item appears in Path as its value, not its index. A sudo rule appears as the
// account that it runs commands as.
type Problem struct {
	Path []string
	Msg  string
}

// Error returns "roles.db-admin.longest: must be …"; keys are named by fingerprint.
func (p Problem) Error() string {
	steps := make([]string, len(p.Path))
	for i, step := range p.Path {
		steps[i] = step
		if key, err := statement.ParseKey(step); err == nil {
			steps[i] = key.Fingerprint()
		}
	}
	return strings.Join(steps, ".") + ": " + p.Msg
}

// Problems are listed in document order, with map keys sorted.
type Problems []Problem

// Error returns one problem per line.
func (p Problems) Error() string {
	lines := make([]string, len(p))
	for i, problem := range p {
		lines[i] = problem.Error()
	}
	return strings.Join(lines, "\n")
}

func list[T ~string](members []T) string { return text.Join(members, ", ") }

func duration(d statement.Seconds) string { return d.TextInOneUnit() }
