package server

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestResponseToSignedMessageIncludesCertificateOnlyForGrantHolder(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	d := s.deployment
	first := brokertest.Key(t)
	second := signtest.Public(brokertest.Key(t))
	file := func(p statement.Proof, key statement.Key) broker.GrantID {
		t.Helper()
		answer := s.mustSubmit(p)
		if g := answer.Granted; g == nil || len(g.Certificates) != 1 || g.Certificates[0].Key != key {
			t.Fatalf("the answer has %+v", g)
		}
		if s.mustSubmit(p).Granted != nil {
			t.Error("a repeated statement reads the grant")
		}
		return *answer.Grant
	}
	grant := file(d.SignRequest("alice", "web-deploy", "web1", 600, first, nil), signtest.Public(first))
	file(d.Sign(statement.Certificate{Head: d.Head(statement.KindCertificate, "alice"), Grant: string(grant),
		Key: second}, "alice"), second)
	asked := d.SignRequest("alice", "db-admin", "db1", 600, first, nil)
	for i, p := range []statement.Proof{asked, d.Approve("bob", asked, nil), asked} {
		if s.mustSubmit(p).Granted != nil {
			t.Errorf("statement %d is answered with a certificate", i)
		}
	}
}
