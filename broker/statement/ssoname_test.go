package statement_test

import (
	"net/url"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

// Every display name gives a valid user name, from which it can be read back unless the subject tells it apart.
func FuzzEscapeName(f *testing.F) {
	for _, name := range []string{"", "AZoë@[`{", "@", "%41~", strings.Repeat("z", 100), strings.Repeat("ë", 17)} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		escaped := statement.EscapeName(name, "1")
		if _, err := statement.ParseAnyPerson(escaped + "@corp"); err != nil {
			t.Fatal(err)
		}
		if statement.Person(escaped).IsEscaped() == (escaped == statement.LowerASCII(name)) {
			t.Fatalf("IsEscaped is wrong for %q", escaped)
		}
		read, _ := url.PathUnescape(escaped)
		if read != statement.LowerASCII(name) && escaped == statement.EscapeName(name, "2") {
			t.Fatalf("%q and %q look alike", name, read)
		}
	})
}

func TestEscapingAnAlreadyValidSSONameOnlyLowercasesIt(t *testing.T) {
	for _, name := range []string{"AZ.o'neil+x_1@corp-2.example", "_", "7", strings.Repeat("z", 100)} {
		if got := statement.EscapeName(name, "1"); got != strings.ToLower(name) || statement.Person(got).IsEscaped() {
			t.Errorf("%s became %s", name, got)
		}
	}
}
