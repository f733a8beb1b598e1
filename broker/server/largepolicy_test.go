package server

import (
	"crypto/ed25519"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// withUsers returns a policy edit that adds n users. Each takes about 120 bytes.
func withUsers(s *testBroker, n int) func(*policy.Document) {
	return func(doc *policy.Document) {
		for i := range n {
			seed := make([]byte, ed25519.SeedSize)
			copy(seed, fmt.Sprint("hired ", i))
			signer, err := ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(seed))
			s.must(err)
			name := statement.Person(fmt.Sprintf("p%04d", i))
			doc.People[name] = policy.PersonEntry{Account: statement.Account(name),
				Keys: []statement.Key{signtest.Public(signer)}}
		}
	}
}

// TestLargePolicyIsAdopted files a policy that is larger than any other statement may be.
func TestLargePolicyIsAdopted(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	s.revise(withUsers(s, 2000))
	if size := len(s.deployment.Chain.Proofs()[1].Payload); size <= statement.MaxPayload*2 {
		t.Fatalf("the policy has only %d bytes", size)
	}
	shown, err := s.clientOf("").Policies(t.Context(), 1)
	s.must(err)
	policies := shown.Policies
	if len(policies) != 1 || policies[0].Hash() != s.deployment.Chain.Ref().Hash {
		t.Errorf("%d revisions after the first", len(policies))
	}
	if _, err := s.clientOf("alice").Whoami(t.Context()); err != nil {
		t.Error(err)
	}
}

// A large policy signed by a stranger is refused before the cluster decides, and one with more signatures than there
// are stewards before any is verified.
func TestThreat_StrangersLargePolicyIsRefusedEarly(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	current := s.deployment.Chain.Current()
	doc := s.deployment.Chain.Next(*current, current.Expires)
	withUsers(s, 2000)(&doc)
	payload, err := policy.Draft(doc)
	s.must(err)
	foreign, err := statement.SignPayload(statement.KindPolicy, payload, s.deployment.Keys["mallory"])
	s.must(err)
	before := s.events()
	if _, err := s.clientOf("").Submit(t.Context(), foreign); broker.KindOf(err) != broker.Denied {
		t.Errorf("signed by mallory: %v", err)
	}
	garbage := make([][]byte, 0, statement.MaxSignatures)
	for i := range cap(garbage) {
		garbage = append(garbage, []byte(strings.Repeat("x", i+1)))
	}
	if _, err := s.clientOf("").Submit(t.Context(),
		statement.Proof{Payload: payload, Signatures: garbage}); broker.KindOf(err) != broker.Denied {
		t.Errorf("with %d signatures: %v", len(garbage), err)
	}
	if s.events() != before {
		t.Error("it was filed")
	}
}

// TestThreat_NumberOfConcurrentLargeHTTPRequestsIsLimited occupies every slot for large bodies: one more is refused,
// and small statements are accepted.
func TestThreat_NumberOfConcurrentLargeHTTPRequestsIsLimited(t *testing.T) {
	s := newTestBroker(t, nil, func(server *Server, _ *Listener) { server.slotWait = 50 * time.Millisecond })
	for range cap(s.server.large.All) {
		s.server.large.All <- struct{}{}
	}
	if status, output := s.request("POST", "/v1/statements", nil,
		strings.NewReader(strings.Repeat("x", api.MaxStatementBody+1))); status != 503 {
		t.Errorf("one more: %d %s", status, output)
	}
	ask := s.deployment.SignRequest("alice", "web-deploy", "web1", 60, s.deployment.Keys["alice"], nil)
	s.mustSubmit(ask)
}

// largestWrite is a ResponseWriter that records the size of the largest write.
type largestWrite struct {
	header http.Header
	bytes  int
}

func (w *largestWrite) Header() http.Header { return w.header }
func (w *largestWrite) WriteHeader(int)     {}
func (w *largestWrite) Write(b []byte) (int, error) {
	w.bytes = max(w.bytes, len(b))
	return len(b), nil
}

// Anybody may ask for the chain, and thousands may read it slowly: the broker must hold one revision for each, not all
// of them.
func TestThreat_PolicyHistoryIsStreamedOneRevisionAtATime(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	largest := 0
	for range 10 {
		s.revise(withUsers(s, 100))
		largest = max(largest, len(s.deployment.Chain.Proofs()[s.deployment.Chain.Ref().Revision-1].Payload))
	}
	w := &largestWrite{header: http.Header{}}
	request := httptest.NewRequestWithContext(t.Context(), "GET", "/v1/policy", nil)
	s.server.ServeHTTP(w, request)
	if w.bytes > 2*largest {
		t.Errorf("the answer holds %d bytes at once; the largest revision has %d", w.bytes, largest)
	}
	policies, err := s.clientOf("").Policies(t.Context(), 0)
	s.must(err)
	if len(policies.Policies) != 11 {
		t.Errorf("%d revisions", len(policies.Policies))
	}
}
