package server

import (
	"encoding/base64"
	"encoding/json/v2"
	"net/http"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// encodeProof encodes a proof for a header.
func (s *testBroker) encodeProof(p statement.Proof) string {
	s.t.Helper()
	encoded, err := json.Marshal(p)
	s.must(err)
	return base64.StdEncoding.EncodeToString(encoded)
}

// signedRead returns a signed read of /v1/whoami in alice's name. If edit is not nil, it changes the read before it is
// signed.
func (s *testBroker) signedRead(signer ssh.Signer, edit func(*statement.Read)) statement.Proof {
	s.t.Helper()
	read := statement.Read{Head: readHead(s.deployment.Head(statement.KindRead, "alice")), Method: "GET",
		PathAndQuery: "/v1/whoami", BodySHA256: statement.HashOf(nil)}
	if edit != nil {
		edit(&read)
	}
	p, err := statement.Sign(read, signer)
	s.must(err)
	return p
}

// TestReadRequestWithMismatchedOrStaleSignatureIsRefused changes one thing at a time.
func TestReadRequestWithMismatchedOrStaleSignatureIsRefused(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	alice := s.deployment.Keys["alice"]
	other := brokertest.New(t, nil)
	for name, try := range map[string]struct {
		edit   func(*statement.Read)
		signer ssh.Signer
		status int
	}{
		"as it should be": {nil, alice, 200},
		"another path":    {func(r *statement.Read) { r.PathAndQuery = "/v1/roles" }, alice, 403},
		"another query":   {func(r *statement.Read) { r.PathAndQuery = "/v1/whoami?all=true" }, alice, 403},
		"a body that is not there": {func(r *statement.Read) { r.BodySHA256 = statement.HashOf([]byte("x")) }, alice,
			403},
		"another person":        {func(r *statement.Read) { r.Person = "dave" }, alice, 403},
		"a person nobody knows": {func(r *statement.Read) { r.Person = "eve" }, alice, 403},
		"another deployment": {func(r *statement.Read) { r.Deployment = other.Chain.Deployment() }, alice,
			403},
		"another policy":             {func(r *statement.Read) { r.Policy = other.Chain.Ref() }, alice, 403},
		"a policy not seen here yet": {func(r *statement.Read) { r.Policy.Revision = 9 }, alice, 503},
		"a minute too old":           {func(r *statement.Read) { r.Created -= 62; r.NotAfter -= 62 }, alice, 410},
		"two minutes in the future":  {func(r *statement.Read) { r.Created += 120; r.NotAfter += 120 }, alice, 410},
		"a life that is over": {func(r *statement.Read) { r.Created -= 30; r.NotAfter = r.Created + 5 }, alice,
			410},
		"mallory's key":               {nil, s.deployment.Keys["mallory"], 403},
		"a key of another deployment": {nil, other.Keys["alice"], 403},
	} {
		t.Run(name, func(t *testing.T) {
			status, output := s.request("GET", "/v1/whoami",
				http.Header{api.HeaderProof: {s.encodeProof(s.signedRead(try.signer, try.edit))}}, nil)
			if status != try.status {
				t.Errorf("%d %s, want %d", status, output, try.status)
			}
		})
	}
	whole := s.signedRead(alice, nil)
	altered := map[string]http.Header{
		"no header":              {},
		"no base64":              {api.HeaderProof: {"%%%"}},
		"two headers":            {api.HeaderProof: {s.encodeProof(whole), s.encodeProof(whole)}},
		"a header beyond limits": {api.HeaderProof: {strings.Repeat("A", api.MaxHeaderProof*2)}},
		"a request in its place": {api.HeaderProof: {s.encodeProof(s.deployment.SignRequest("alice", "web-deploy", "web1", 60,
			brokertest.Key(t), nil))}},
		"a changed payload": {api.HeaderProof: {s.encodeProof(statement.Proof{Payload: append(whole.Payload, ' '),
			Signatures: whole.Signatures})}},
	}
	for name, header := range altered {
		t.Run(name, func(t *testing.T) {
			if status, output := s.request("GET", "/v1/whoami", header, nil); status != 400 && status != 403 {
				t.Errorf("%d %s", status, output)
			}
		})
	}
	status, _ := s.request("GET", "/v1/roles", http.Header{api.HeaderProof: {s.encodeProof(whole)}}, nil)
	if status != http.StatusForbidden {
		t.Errorf("a read of one path opened another: %d", status)
	}
}

// TestSessionKeyCanOnlySignReadRequestsOfItsOwner tries what a thief of a session's key would try.
func TestSessionKeyCanOnlySignReadRequestsOfItsOwner(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	key := brokertest.Key(t)
	session := func(edit func(*statement.Session), person statement.Person) statement.Proof {
		body := statement.Session{Head: s.deployment.Head(statement.KindSession, "alice"), Key: signtest.Public(key),
			Until: brokertest.Now() + 3600}
		if edit != nil {
			edit(&body)
		}
		return s.deployment.Sign(body, person)
	}
	for name, try := range map[string]struct {
		session statement.Proof
		signer  ssh.Signer
		status  int
	}{
		"the session's key":           {session(nil, "alice"), key, 200},
		"another key":                 {session(nil, "alice"), brokertest.Key(t), 403},
		"the person's own key":        {session(nil, "alice"), s.deployment.Keys["alice"], 403},
		"a session signed by mallory": {session(nil, "mallory"), key, 403},
		"a session of mallory": {session(func(b *statement.Session) { b.Person = "mallory" }, "mallory"), key,
			403},
		"a session that is over": {session(func(b *statement.Session) {
			b.Created -= 7200
			b.Until = b.Created + 3600
			b.NotAfter = b.Until
		}, "alice"), key, 410},
		"a read in the session's place": {s.signedRead(s.deployment.Keys["alice"], nil), key, 403},
	} {
		t.Run(name, func(t *testing.T) {
			header := http.Header{api.HeaderProof: {s.encodeProof(s.signedRead(try.signer, nil))},
				api.HeaderSession: {s.encodeProof(try.session)}}
			if status, output := s.request("GET", "/v1/whoami", header, nil); status != try.status {
				t.Errorf("%d %s, want %d", status, output, try.status)
			}
		})
	}
	p := session(nil, "alice")
	reader := s.reader("alice")
	reader.Signer = key
	reader.Session = &p
	who, err := s.clientWith(reader).Whoami(t.Context())
	if err != nil || who.Person != "alice" {
		t.Errorf("the client reads as %q, %v", who.Person, err)
	}
	ask, err := statement.Sign(statement.Request{Head: s.deployment.Head(statement.KindRequest, "alice"),
		Role: "web-deploy", Hosts: []statement.HostName{"web1"},
		Duration: 60, Reason: "session", Expires: brokertest.Now() + 600}, key)
	s.must(err)
	s.mustRefuse(ask, broker.Denied)
	s.mustRefuse(p, broker.Invalid)
}
