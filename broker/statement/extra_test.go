package statement

import (
	"slices"
	"strings"
	"testing"
)

func TestGrantEndReportOmitsOnlyTheNotesThatDoNotFit(t *testing.T) {
	notes := []string{"a session ran docker", strings.Repeat("x", maxExtra)}
	r := Report{What: GrantEnded, Extra: EndExtra(notes, true)}
	if got := NotesIn(r); !slices.Equal(got, notes[:1]) || !r.LeavesWork() {
		t.Errorf("got the notes %q from %s", got, r.Extra)
	}
	if r.Extra = EndExtra(notes, false); r.LeavesWork() {
		t.Errorf("%s says that work continues", r.Extra)
	}
}
