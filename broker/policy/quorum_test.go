package policy

import (
	"slices"
	"testing"

	"pim-ssh/broker/statement"
)

func TestAFallbackApproverDecidesOnlyAfterTheWait(t *testing.T) {
	d := withEveryField()
	for age, want := range map[statement.Seconds]bool{hour - 1: false, hour: true} {
		if d.Decides("erin", "root", age) != want {
			t.Errorf("after %d s: want %v", age, want)
		}
	}
}

func TestRoleNeedsNoApprovalOnlyIfItSaysSoExplicitly(t *testing.T) {
	for want, approvals := range map[int]Approvals{0: {None: true}, 1: {}, 2: {Count: 2}} {
		role := Role{Approvals: approvals}
		if got := Slots(role.ReviewQuorum()); got != want {
			t.Errorf("%+v requires %d approvals, want %d", approvals, got, want)
		}
	}
}

func TestOneApprovalCountsOnceTowardAQuorumOfTwo(t *testing.T) {
	fits := func(statement.Person, Part) bool { return true }
	got := Fill([]Part{{Count: 2}}, []statement.Person{"bob"}, fits)
	if !slices.Equal(got, []int{1}) {
		t.Errorf("one approver fills %v", got)
	}
}
