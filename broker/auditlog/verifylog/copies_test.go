package verifylog

import (
	"testing"

	"pim-ssh/broker/statement"
)

func TestVerifyRejectsAlteredLogCopyAfterVerifyingIntactOne(t *testing.T) {
	o := &compromisedBroker{t: t, leaves: sampleLog(t)}
	first, err := Verify(o.auditLog(), nil)
	if err != nil {
		t.Fatal(err)
	}
	same := o.auditLog()
	otherState := o.auditLog()
	altered := o.auditLog()
	otherState.Signed = o.sign(same.Signed.LogHead, statement.Hash{1})
	o.edit(o.first("RequestFiled"), `"person":"`, `"person":"x`)
	forged := o.auditLog()
	altered.Source = forged.Source
	forged.Signed.State = same.Signed.State
	for name, r := range map[string]AuditLog{"same": same, "state": otherState, "altered": altered, "forged": forged} {
		r.Earlier = first
		if got, err := Verify(r, nil); (err == nil) != (name == "same") || (err == nil && got.validLog != first.validLog) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
