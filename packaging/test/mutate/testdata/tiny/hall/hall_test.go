package hall

import (
	"testing"

	"tiny/door"
)

func TestStay(t *testing.T) {
	if door.Stay(90) != 60 {
		t.Error("wrong")
	}
}
