package main

import (
	"bytes"
	"encoding/json/v2"
	"net/http"
	"net/http/httptest"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// followerAnswersAsTheLeader submits invalid requests to a follower and to the leader, and checks that both return the
// same error.
func followerAnswersAsTheLeader(t *testing.T, r *testCluster) {
	stranger := brokertest.New(t, nil)
	leader := r.at(r.leader(), "")
	follower := r.at(r.follower(), "")
	for name, try := range map[string]struct {
		proof statement.Proof
		kind  broker.Kind
	}{
		"a stranger's request": {stranger.SignRequest("alice", "web-deploy", "web1", 60,
			stranger.Keys["alice"], nil), broker.Denied},
		"a request for a host that is not there": {r.deployment.SignRequest("alice", "web-deploy", "web9", 60,
			r.deployment.Keys["alice"], nil), broker.Missing},
	} {
		_, first := r.submit(follower, try.proof)
		_, second := r.submit(leader, try.proof)
		if broker.KindOf(first) != try.kind || broker.KindOf(second) != try.kind || first.Error() != second.Error() {
			t.Errorf("%s: the follower says %v, the leader %v", name, first, second)
		}
	}
}

// leaderIsNamedOnlyAfterSuccess checks that a follower does not give a stranger the leader's address.
func leaderIsNamedOnlyAfterSuccess(t *testing.T, r *testCluster) {
	stranger := brokertest.New(t, nil)
	follower := r.deployment.Chain.Current().Brokers[r.follower()]
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		TLSClientConfig: api.ClientTLS(api.ProtocolHTTP, []statement.Key{follower.Identity}, nil)}}
	for isKnown, request := range map[bool]statement.Proof{
		true:  r.newRequest("alice"),
		false: stranger.SignRequest("alice", "web-deploy", "web1", 60, stranger.Keys["alice"], nil),
	} {
		body, err := json.Marshal(request)
		r.must(err)
		answer, err := client.Post("https://"+follower.Address+"/v1/statements", "application/json", bytes.NewReader(body))
		r.must(err)
		answer.Body.Close()
		if leader := answer.Header.Get(api.HeaderLeader); (leader != "") != isKnown {
			t.Errorf("the answer with status %d names the leader %q", answer.StatusCode, leader)
		}
	}
}

// requestsAreForwardedOnce checks that a follower answers 503 to a request that another broker has already forwarded.
func requestsAreForwardedOnce(t *testing.T, r *testCluster) {
	follower := r.follower()
	body, err := json.Marshal(r.newRequest("alice"))
	r.must(err)
	request := httptest.NewRequest(http.MethodPost, "/v1/statements", bytes.NewReader(body))
	answer, err := r.peerClient(r.leader()).Forward(t.Context(), r.deployment.Chain.Current().Brokers[follower], request,
		body)
	r.must(err)
	if answer.Status() != http.StatusServiceUnavailable {
		t.Errorf("status %d, want 503: the sender is to look for the leader again", answer.Status())
	}
}
