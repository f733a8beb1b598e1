package door

import "testing"

func TestCheck(t *testing.T) {
	Check("a name that is too long", 30) // reached, but not checked
	if Check("alice", 18) != nil || Check("alice", 17) == nil {
		t.Error("wrong")
	}
}

func TestWait(t *testing.T) { Wait(0) }

func TestAlwaysFails(t *testing.T) {
	Check("", 30)
	t.Error("this kills no mutant")
}
