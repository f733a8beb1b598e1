package main

import (
	"bytes"
	"encoding/json/v2"
	"net/http"
	"net/http/httptest"
	"testing"

	"pim-ssh/broker"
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
