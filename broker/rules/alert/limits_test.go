package alert

import (
	"fmt"
	"testing"

	"pim-ssh/broker/policy"
)

func TestAlertBaselineKeepsOnlyNewestNetworks(t *testing.T) {
	var b baseline
	for n := range maxNetworks + 1 {
		b.addNetwork(fmt.Sprint(n))
	}
	if len(b.Networks) != maxNetworks || b.Networks[0] != "1" {
		t.Errorf("%v", b.Networks)
	}
}

func TestAlertRulesForgetOldRequestsAndRemovedUsers(t *testing.T) {
	r := newTestLog(t, nil)
	r.deny(1)
	r.alerts("")
	if d := r.detector; len(d.Requests) != 1 || d.People["alice"] == nil ||
		d.Roles["db-admin"].People["alice"] == nil || d.Open() != len(d.Alerts) {
		t.Fatalf("%+v", d)
	}
	r.detector.doc = &policy.Document{Roles: r.detector.doc.Roles}
	r.Now += requestLife + 2*day
	r.alerts("")
	if d := r.detector; len(d.Requests)+len(d.People)+len(d.Roles["db-admin"].People) != 0 {
		t.Errorf("%+v", d)
	}
}

func TestAlertRulesForgetInactiveSSOUserAfter90Days(t *testing.T) {
	r := newTestLog(t, nil)
	r.deny(1)
	r.alerts("")
	r.detector.People["zoe@corp"] = &baseline{Asked: r.Now}
	for _, isKnown := range []bool{true, false} {
		r.Now = r.Now.Add(directoryMemory/2 + 2*day)
		r.alerts("")
		if got := r.detector.People["zoe@corp"] != nil; got != isKnown {
			t.Errorf("at %s she is known: %v", r.Now, got)
		}
	}
}
