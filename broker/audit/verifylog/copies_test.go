package verifylog

import (
	"testing"

	"pim-ssh/broker/statement"
)

func TestASoundCopyExcusesNothingInAnother(t *testing.T) {
	o := &ownedBroker{t: t, leaves: recorded(t)}
	first, err := Verify(o.record(), nil)
	if err != nil {
		t.Fatal(err)
	}
	same := o.record()
	otherState := o.record()
	altered := o.record()
	otherState.Signed = o.sign(same.Signed.LogHead, statement.Hash{1})
	o.edit(o.first("RequestFiled"), `"person":"`, `"person":"x`)
	forged := o.record()
	altered.Source = forged.Source
	forged.Signed.State = same.Signed.State
	for name, r := range map[string]AuditLog{"same": same, "state": otherState, "altered": altered, "forged": forged} {
		r.Earlier = first
		if got, err := Verify(r, nil); (err == nil) != (name == "same") || (err == nil && got.sound != first.sound) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
