package client

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

func TestARememberedEnrolmentNeedsItsOwnSignatures(t *testing.T) {
	d := brokertest.New(t, nil)
	db1, db2 := d.Enrolment("db1", "db", brokertest.Key(t)), d.Enrolment("db2", "db", brokertest.Key(t))
	forged := statement.Proof{Payload: db1.Payload, Signatures: db2.Signatures}
	var enrolments openedEnrolments
	for range 2 {
		opened := enrolments.open([]statement.Proof{db1, forged, db2})
		if opened[0].token.Name != "db1" || opened[1].err == nil || opened[2].token.Name != "db2" {
			t.Errorf("got %q, %v, %q", opened[0].token.Name, opened[1].err, opened[2].token.Name)
		}
	}
}
