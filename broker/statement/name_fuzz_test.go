package statement_test

import (
	"regexp"
	"testing"

	"pim-ssh/broker/statement"
)

// FuzzParsePerson searches for a name that the releases before 0.4.0 judge differently, and that is not known as dotted.
func FuzzParsePerson(f *testing.F) {
	for _, seed := range []string{"alice", "mallory.smith", "a..b", "a.", ".a", "_a-1", "zoe.b@corp"} {
		f.Add(seed)
	}
	released := regexp.MustCompile(`^[a-z_][a-z0-9_-]{0,30}$`)
	dotted := regexp.MustCompile(`^[a-z_][a-z0-9_.-]{0,29}[a-z0-9_-]$`)
	f.Fuzz(func(t *testing.T, name string) {
		person, err := statement.ParsePerson(name)
		if released.MatchString(name) != (err == nil && !person.IsDotted()) || (person.IsDotted() && !dotted.MatchString(name)) {
			t.Errorf("%q is read as %q: %v", name, person, err)
		}
	})
}
