package statement

import (
	"slices"
	"strings"
	"testing"
)

func TestNotesThatDoNotFitLeaveTheFirstOnes(t *testing.T) {
	notes := []string{"a session ran docker", strings.Repeat("x", maxExtra)}
	r := Report{What: GrantEnded, Extra: WorkLeftExtra(notes)}
	if got := NotesIn(r); !slices.Equal(got, notes[:1]) || !r.LeavesWork() {
		t.Errorf("got the notes %q from %s", got, r.Extra)
	}
	if r.Extra = NotesExtra(notes); r.LeavesWork() {
		t.Errorf("%s says that work continues", r.Extra)
	}
}
