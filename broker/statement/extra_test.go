package statement

import (
	"strings"
	"testing"
)

func TestAMemberIsAddedBesideUnknownOnes(t *testing.T) {
	more, err := Extra(`{"a":[1,{"b":null}],"z":"<é\n>"}`).with("lost", 3)
	if err != nil || more != `{"a":[1,{"b":null}],"lost":3,"z":"<é\n>"}` {
		t.Errorf("%s (%v)", more, err)
	}
	var lost int
	if !more.get("lost", &lost) || lost != 3 || more.get("z", &lost) || more.get("absent", &lost) {
		t.Errorf("%s has %d", more, lost)
	}
	if same, err := more.with("large", strings.Repeat("x", 2048)); err == nil || same != more {
		t.Errorf("%d bytes are accepted", len(same))
	}
}

// FuzzExtraMembers searches for an Extra in which a promise of tallies is lost, or which that promise makes invalid.
func FuzzExtraMembers(f *testing.F) {
	for _, seed := range []string{"", `{"tallies":true}`, `{"a":[1e+21],"tallies":"yes"}`, `[1]`, `null`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, extra string) {
		r := Report{Extra: Extra(extra)}
		if more := r.PromisingTallies(); more.Extra != r.Extra && (!more.PromisesTallies() || more.Extra.check() != nil) {
			t.Errorf("%q has become %q", extra, more.Extra)
		}
	})
}
