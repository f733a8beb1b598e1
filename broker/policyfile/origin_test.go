package policyfile

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

var (
	secondRevision = statement.PolicyRef{Revision: 2, Hash: statement.HashOf([]byte("second"))}
	thirdRevision  = statement.PolicyRef{Revision: 3, Hash: statement.HashOf([]byte("third"))}
)

func TestUpdatingTheBasedOnRevisionCommentLeavesRestOfFileUnchanged(t *testing.T) {
	comment := "# pim-ssh: based on revision 2 (" + secondRevision.Hash.String() + ")"
	for name, c := range map[string]struct{ before, after string }{
		"it is added first":       {"# ours\nversion: 1\n", "@\n# ours\nversion: 1\n"},
		"it stays where it is":    {"# ours\n# pim-ssh: based on revision 1\nversion: 1\n", "# ours\n@\nversion: 1\n"},
		"line ends stay the same": {"\ufeffversion: 1\r\n", "@\r\nversion: 1\r\n"},
	} {
		got := SetOrigin([]byte(c.before), secondRevision, statement.PolicyRef{})
		if string(got) != strings.Replace(c.after, "@", comment, 1) {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestCommentsThatDisagreeOnWhichRevisionFileIsBasedOnAreIgnored(t *testing.T) {
	var none statement.PolicyRef
	if got := readOrigins(slices.Concat(SetOrigin(nil, thirdRevision, none), SetOrigin(nil, secondRevision, none))); got != nil {
		t.Errorf("got %v", got)
	}
}

func FuzzOrigin(f *testing.F) {
	f.Add([]byte("version: 1\n"))
	f.Add(SetOrigin([]byte("version: 1\r\n"), secondRevision, statement.PolicyRef{}))
	f.Add(bytes.Repeat([]byte("# pim-ssh: based on revision 99999999999999999999\n"), 2))
	f.Fuzz(func(t *testing.T, source []byte) {
		readOrigins(source)
		want := []statement.PolicyRef{thirdRevision, secondRevision}
		if got := readOrigins(SetOrigin(source, thirdRevision, secondRevision)); !slices.Equal(got, want) {
			t.Errorf("got %v", got)
		}
	})
}
