package client

import (
	"slices"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

func TestEnrolmentCacheDoesNotAcceptSamePayloadWithWrongSignature(t *testing.T) {
	d := brokertest.New(t, nil)
	db1 := d.Enrolment("db1", "db", brokertest.Key(t))
	db2 := d.Enrolment("db2", "db", brokertest.Key(t))
	forged := statement.Proof{Payload: db1.Payload, Signatures: db2.Signatures}
	var enrolments openedEnrolments
	for range 2 {
		opened := enrolments.open([]statement.Proof{db1, forged, db2})
		slices.SortFunc(opened, func(a, b *openedEnrolment) int { return a.index - b.index })
		first, _ := opened[0].claim.Unverified()
		last, _ := opened[2].claim.Unverified()
		if first.Host != "db1" || opened[1].err == nil || last.Host != "db2" {
			t.Errorf("got %q, %v, %q", first.Host, opened[1].err, last.Host)
		}
	}
}
