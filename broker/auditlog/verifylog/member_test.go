package verifylog

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/auditlog/tiles"
)

func TestAuditLogWithClusterChangesVerifies(t *testing.T) {
	o := &compromisedBroker{t: t, leaves: sampleLog(t)}
	found, err := Verify(o.auditLog(), nil)
	if err != nil || found.Events != uint64(len(o.leaves)) {
		t.Fatalf("%+v %v", found.Counts, err)
	}
}

// TestVerifyReportsForgedClusterChanges has an attacker's broker forge who is in the cluster, and which rules it
// follows.
func TestVerifyReportsForgedClusterChanges(t *testing.T) {
	later := func(o *compromisedBroker, kind string, n int) int {
		i := o.first("BrokerAdded")
		for n > 0 {
			i++
			if strings.Contains(string(o.leaves[i]), `"kind":"`+kind+`"`) {
				n--
			}
		}
		return i
	}
	for does, c := range map[string]struct {
		how   func(o *compromisedBroker) (index int)
		named string
	}{
		"adds another disk than the operator's": {func(o *compromisedBroker) int {
			i := o.first("BrokerAdded")
			o.edit(i, `"disk":"e9`, `"disk":"e8`)
			return i
		}, "does not match the signed messages"},
		"gives a watcher a vote": {func(o *compromisedBroker) int {
			i := o.first("BrokerAdded")
			o.edit(i, `"watching":true`, `"watching":false`)
			return i
		}, "does not match the signed messages"},
		"forgets a removal": {func(o *compromisedBroker) int {
			i := later(o, "BrokerRemoved", 2)
			o.leaves = slices.Delete(o.leaves, i, i+1)
			o.renumber(i)
			return i
		}, "already accepted"},
		"begins under later rules": {func(o *compromisedBroker) int {
			o.edit(0, `"rules":4`, `"rules":5`)
			return o.first("StatementRefused")
		}, "does not match the signed messages"},
		"forgets that the rules were raised": {func(o *compromisedBroker) int {
			i := o.first("RulesRaised")
			o.leaves = slices.Delete(o.leaves, i, i+1)
			o.renumber(i)
			return i + o.next("StatementRefused", i)
		}, "does not match the signed messages"},
		"refuses for another reason": {func(o *compromisedBroker) int {
			i := o.first("RulesRaised")
			i += o.next("StatementRefused", i)
			o.edit(i, `"code":"request-missing"`, `"code":"grant-missing"`)
			return i
		}, "does not match the signed messages"},
	} {
		t.Run(does, func(t *testing.T) {
			o := &compromisedBroker{t: t, leaves: sampleLog(t)}
			index := c.how(o)
			found, err := Verify(o.auditLog(), nil)
			var wrong *tiles.Fault
			if !errors.As(err, &wrong) {
				t.Fatalf("not noticed: %+v %v", found.Counts, err)
			}
			if wrong.Index != uint64(index) || !strings.Contains(wrong.Why, c.named) {
				t.Errorf("named %v, want event %d: … %s", wrong, index, c.named)
			}
		})
	}
}
