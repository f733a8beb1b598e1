package server

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestTheListOfAlertsMarksADrill(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	custodians := s.deployment.Custodians(statement.Day)
	s.revise(func(doc *policy.Document) {
		doc.V = 4
		doc.Breakglass = custodians
	})
	s.mustSubmit(s.deployment.Sign(statement.Drill{Head: s.deployment.Head(statement.KindDrill, "dave"), On: "db1",
		Custodians: []statement.Person{"c1", "c2"}}, "dave"))
	entered := statement.Report{Head: s.deployment.Head(statement.KindReport, ""), Sequence: 1, What: statement.HostEntered,
		Service: "sshd", Session: "e-1", Account: policy.BreakglassAccount}
	entered.Host = "db1"
	entered.At = entered.Created
	for _, name := range []string{"c1", "c2"} {
		entered.Items = append(entered.Items, statement.ItemCustodian+name+": "+ssh.FingerprintSHA256(s.hostSigner("db1").PublicKey()))
	}
	p, err := statement.Sign(entered, s.hostSigner("db1"))
	s.must(err)
	s.mustSubmit(p)
	request := httptest.NewRequest(http.MethodGet, "/v1/alerts", nil)
	request.Header, err = s.reader("dave").Sign(request.Method, request.RequestURI)
	s.must(err)
	answer := httptest.NewRecorder()
	s.server.ServeHTTP(answer, request)
	if body := answer.Body.String(); !strings.Contains(body, "drill, announced by dave") || !strings.Contains(body, `"drill":true`) {
		t.Errorf("got %s", body)
	}
}
