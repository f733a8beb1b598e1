package server

import (
	"bytes"
	"crypto/rand"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
)

// newPrivateBroker starts a broker whose first revision has an old format, and whose second has version 9.
func newPrivateBroker(t *testing.T) *testBroker {
	s := newTestBroker(t, nil, nil)
	s.revise(func(doc *policy.Document) { doc.V = 9 })
	return s
}

// wantNothingPrivate fails the test if an answer contains a revision, its hash, or the name of a steward or a role.
func (s *testBroker) wantNothingPrivate(what, answer string) {
	s.t.Helper()
	private := []string{"payload", "dave", "db-admin"}
	for _, proof := range s.deployment.Chain.Proofs() {
		private = append(private, proof.Hash().String())
	}
	for _, text := range private {
		if strings.Contains(answer, text) {
			s.t.Errorf("%s: found %q: %.200s", what, text, answer)
		}
	}
}

func TestNoRouteLeaksPrivatePolicyOrItsHashToAnonymousCaller(t *testing.T) {
	s := newPrivateBroker(t)
	unknown := statement.Hash{1}.String()
	values := strings.NewReplacer("{hash}", unknown, "{id}", unknown, "{", "", "...}", "", "}", "")
	for _, route := range api.Routes() {
		_, answer := s.request(route.Method(), values.Replace(route.Path()), nil, nil)
		s.wantNothingPrivate(route.Pattern, answer)
	}
}

func TestRefusalsDoNotLeakPrivatePolicyToAnotherDeployment(t *testing.T) {
	s := newPrivateBroker(t)
	other := brokertest.New(t, nil)
	messages := map[string]statement.Proof{
		"a request":        other.SignRequest("alice", "web-deploy", "web1", 60, brokertest.Key(t), nil),
		"an enrolment":     other.Enrolment("db1", "db", brokertest.Key(t)),
		"a first revision": other.Chain.Proofs()[0],
	}
	for _, name := range []string{"a rival revision", "the next revision", "a later revision"} {
		messages[name] = other.SignPolicy(other.NextPolicy(func(*policy.Document) {}), "dave")
		other.AdoptPolicy(messages[name])
	}
	for name, message := range messages {
		body, err := json.Marshal(message)
		s.must(err)
		status, answer := s.request(http.MethodPost, "/v1/statements", nil, bytes.NewReader(body))
		if status == http.StatusOK {
			t.Errorf("%s was accepted", name)
		}
		s.wantNothingPrivate(name, answer)
	}
}

func TestOldClientIsToldToUpgradeOnlyOncePolicyIsPrivate(t *testing.T) {
	s := newTestBroker(t, func(doc *policy.Document) { doc.V = 8 }, nil)
	release070 := http.Header{api.HeaderRules: {"10"}}
	if status, answer := s.request(http.MethodGet, "/v1/policy?after=0", release070, nil); status != http.StatusOK {
		t.Errorf("version 8: status %d, %s", status, answer)
	}
	if _, answer := s.request(http.MethodGet, api.SetupPath, nil, nil); !strings.Contains(answer, s.deployment.Chain.Deployment().String()) {
		t.Errorf("version 8 does not name its deployment: %s", answer)
	}

	s.revise(func(doc *policy.Document) { doc.V = 9 })
	status, answer := s.request(http.MethodGet, "/v1/policy?after=0", release070, nil)
	if status != http.StatusForbidden || !strings.Contains(answer, "upgrade") {
		t.Errorf("version 9: status %d, %.200s", status, answer)
	}
}

func TestPrivatePolicyIsServedOnlyIfCallerIsKnownOrHasARevisionsHash(t *testing.T) {
	s := newPrivateBroker(t)
	s.revise(func(*policy.Document) {})
	chain := s.deployment.Chain
	knowing := func(hash statement.Hash) *api.Client {
		return s.client(api.Config{Policy: chain.Current(), Known: hash})
	}
	for name, client := range map[string]*api.Client{
		"a user":               s.clientOf("alice"),
		"a host":               s.hostClient("db1"),
		"the deployment ID":    knowing(chain.Deployment()),
		"an earlier revision":  knowing(chain.Until(2).Ref().Hash),
		"the current revision": knowing(chain.Ref().Hash),
	} {
		if shown, err := client.Policies(t.Context(), 0); err != nil || len(shown.Policies) != 3 {
			t.Errorf("%s: got %d revisions, %v", name, len(shown.Policies), err)
		}
	}

	impostor := s.reader("alice")
	impostor.Signer = brokertest.Key(t)
	unenrolled, _ := brokertest.PrivateKey(t)
	for name, client := range map[string]*api.Client{
		"no credentials":                  s.clientOf(""),
		"another deployment's ID":         knowing(statement.Hash{1}),
		"what the setup route shows":      knowing(api.ShownDeployment(chain)),
		"a key that is not in the policy": s.client(api.Config{Policy: chain.Current(), Reader: impostor}),
		"a host that is not enrolled":     s.client(api.Config{Policy: chain.Current(), Identity: unenrolled}),
	} {
		if _, err := client.Policies(t.Context(), 0); broker.KindOf(err) != broker.Denied {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestClientWithOutdatedBrokerKeysCanFetchPrivatePolicy(t *testing.T) {
	s := newPrivateBroker(t)
	old := brokertest.New(t, nil).Chain.Current()
	client := s.client(api.Config{Policy: old, Address: s.address, Known: s.deployment.Chain.Deployment()})
	var shown api.Policies
	client.UnverifiedPolicies(t.Context(), 1, func(p api.Policies) { shown = p })
	if len(shown.Policies) != 1 {
		t.Errorf("got %d revisions", len(shown.Policies))
	}
}

func TestImpostorBrokerCannotLearnPolicyHashOrReplayClientProof(t *testing.T) {
	s := newPrivateBroker(t)
	chain := s.deployment.Chain
	key, _ := brokertest.PrivateKey(t)
	own, err := api.SelfSigned(rand.Reader, key)
	s.must(err)
	seen := make(chan http.Header, 1)
	other := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { seen <- r.Header }))
	other.TLS = api.ServerTLS(own, nil)
	other.StartTLS()
	defer other.Close()

	client := s.client(api.Config{Policy: chain.Current(), Address: other.Listener.Addr().String(), Reader: s.reader("alice"),
		Known: chain.Deployment(), Newest: chain.Ref().Hash})
	client.FindFork(t.Context(), chain)
	header := <-seen
	s.wantNothingPrivate("the request to an unknown server", fmt.Sprint(header))
	if status, answer := s.request(http.MethodGet, "/v1/policy", header, nil); status != http.StatusForbidden {
		t.Errorf("with the client's headers: status %d, %.200s", status, answer)
	}
}

func TestTheHolderOfAJoinCodeRecognisesAPrivateDeploymentsBroker(t *testing.T) {
	s := newPrivateBroker(t)
	listed := s.deployment.Chain.Current().Brokers["b1"]
	met, err := api.MeetBroker(t.Context(), invite.Line{Address: s.address, Pin: invite.BrokerPin("b1", listed)})
	s.must(err)
	if met.IsWaiting() || !met.BelongsTo(s.deployment.Chain.Deployment()) || met.BelongsTo(statement.Hash{1}) {
		t.Errorf("got %+v", met.Setup)
	}
}
