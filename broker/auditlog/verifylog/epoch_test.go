package verifylog

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/rules/event"
)

// epoch returns the index of the newest EpochBegun.
func (o *compromisedBroker) epoch() int {
	o.t.Helper()
	for i := len(o.leaves) - 1; i >= 0; i-- {
		if bytes.Contains(o.leaves[i], []byte(`"kind":"EpochBegun"`)) {
			return i
		}
	}
	o.t.Fatal("no epoch")
	return 0
}

func TestRestoredAuditLogVerifies(t *testing.T) {
	o := &compromisedBroker{t, sampleLog(t)}
	found, err := Verify(o.auditLog(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(found.Epochs) != 1 || found.Epoch != 1 || found.Epochs[0].Person != "dave" ||
		found.Epochs[0].Index != uint64(o.epoch()) {
		t.Errorf("%+v", found.Epochs)
	}
}

// TestFutureDatedEventsVerifyOnlyIfRestoreFollows checks that events with a time in the future are sound only if a
// restore follows them.
func TestFutureDatedEventsVerifyOnlyIfRestoreFollows(t *testing.T) {
	whole := &compromisedBroker{t, sampleLog(t)}
	begun := whole.state().Epoch().Begun
	whole.leaves = slices.DeleteFunc(whole.leaves, func(leaf []byte) bool {
		event, err := event.Decode(leaf)
		return err != nil || (event.Head().Index > uint64(whole.epoch()) && event.Head().At > begun)
	})
	r := whole.auditLog()
	r.Now = begun.Add(10) // the auditor lives in the time that the operator began again
	if _, err := Verify(r, nil); err != nil {
		t.Errorf("restored: %v", err)
	}
	cut := &compromisedBroker{t, whole.leaves[:whole.epoch()]}
	r = cut.auditLog()
	r.Now = begun.Add(10)
	if _, err := Verify(r, nil); err == nil || !strings.Contains(err.Error(), "in the future") {
		t.Errorf("before: %v", err)
	}
}

func TestVerifyReportsForgedRestore(t *testing.T) {
	for does, edit := range map[string]func(o *compromisedBroker){
		"leaves a live grant alone": func(o *compromisedBroker) {
			at := o.epoch() + 1
			o.leaves = append(o.leaves[:at:at], o.leaves[at+1:]...)
			o.renumber(at)
		},
		"sets the clock back by itself": func(o *compromisedBroker) { o.edit(o.epoch(), `"at":"2026`, `"at":"2025`) },
		"goes back to old rules":        func(o *compromisedBroker) { o.edit(o.epoch(), `"rules":5`, `"rules":4`) },
		"names another operator": func(o *compromisedBroker) {
			o.edit(o.epoch(), `"person":"dave"`, `"person":"carol"`)
		},
		"moves it": func(o *compromisedBroker) {
			at := o.epoch()
			o.leaves[at], o.leaves[at-1] = o.leaves[at-1], o.leaves[at]
			o.renumber(at - 1)
		},
	} {
		o := &compromisedBroker{t, sampleLog(t)}
		edit(o)
		if o.decodes() {
			if _, err := Verify(o.auditLog(), nil); err == nil {
				t.Errorf("a broker that %s is not named", does)
			}
		}
	}
}

// decodes reports whether every leaf can be decoded as an event. Tampering that breaks a leaf is too obvious to test
// Verify with.
func (o *compromisedBroker) decodes() bool {
	for _, leaf := range o.leaves {
		if _, err := event.Decode(leaf); err != nil {
			return false
		}
	}
	return true
}
