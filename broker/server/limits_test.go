package server

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/server/ratelimit"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func (s *testBroker) wantUsed(limit string, want float64) {
	s.t.Helper()
	if got := s.server.LimitsUsed()[limit]; got != want {
		s.t.Errorf("%s: %v is used, want %v", limit, got, want)
	}
}

func TestRateLimitedKeyCanStillRevokeGrants(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	bob := signtest.Public(s.deployment.Keys["bob"])
	later := brokertest.Now() + 3000 // nothing is refilled before
	s.must(s.server.knownKeys.Take(ratelimit.ForKey(bob), later, senderBurst*3/4))
	s.wantUsed("statement_rate", 0.75)
	s.must(s.server.knownKeys.Take(ratelimit.ForKey(bob), later, senderBurst/4))
	s.mustRefuse(s.deployment.SignRequest("bob", "root", "db1", 60, brokertest.Key(t), nil), broker.Unavailable)
	s.mustSubmit(s.endOf("bob", grant, statement.Revoke))

	s.must(s.server.endKeys.Take(ratelimit.ForKey(bob), later, senderBurst))
	s.mustRefuse(s.endOf("bob", grant, statement.Revoke), broker.Unavailable)
}

// An open stream goes on, and a revocation is filed and reaches its host.
func TestTotalNumberOfStreamsIsLimited(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	stream, err := watchAsHost(t.Context(), s.hostClient("db1"), nil)
	s.must(err)
	defer stream.Close()
	for n := 2; n <= watchersTotal; n++ {
		_, err := s.server.streams.add(string(rune(n)), false)
		s.must(err)
		if n == watchersTotal*3/4 {
			s.wantUsed("streams", 0.75)
		}
	}
	if _, err := s.clientOf("erin").Watch(t.Context(), nil); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("one more: %v", err)
	}
	s.mustSubmit(s.endOf("bob", grant, statement.Revoke))
	for s.frames(stream, 1)[0].Ended == nil {
	}
}

// A statement waits for a slot, in the order of arrival. It is refused only if none comes free in time.
func TestConcurrentSubmissionsAreLimited(t *testing.T) {
	s := newTestBroker(t, nil, func(server *Server, _ *Listener) { server.slotWait = 50 * time.Millisecond })
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	for range maxSubmissions {
		s.server.submissionSlots.All <- struct{}{}
	}
	s.wantUsed("statements", 1)
	s.mustRefuse(s.endOf("bob", grant, statement.Revoke), broker.Unavailable)
	<-s.server.submissionSlots.All
	s.mustSubmit(s.endOf("bob", grant, statement.Revoke))
}

// One address has as many statements open as it can. A revocation from another is filed.
func TestOneAddressCanUseAtMostHalfOfTheLimitOnConcurrentSubmissions(t *testing.T) {
	s := newTestBroker(t, nil, func(server *Server, _ *Listener) { server.slotWait = 50 * time.Millisecond })
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	flooder := netip.MustParseAddr("192.0.2.1")
	post := func(from string, size int) int {
		w := httptest.NewRecorder()
		r := httptest.NewRequestWithContext(t.Context(), "POST", "/v1/statements",
			strings.NewReader(strings.Repeat("x", size)))
		r.RemoteAddr = from + ":1"
		s.server.ServeHTTP(deadlineRecorder{w}, r)
		return w.Code
	}
	var releases []func()
	for _, slots := range []*addressSlots{s.server.submissionSlots, s.server.large} {
		for range cap(slots.All) / 2 {
			release, err := s.server.takeSlot(t.Context(), slots, flooder)
			s.must(err)
			releases = append(releases, release)
		}
	}
	for _, size := range []int{1, api.MaxStatementBody + 1} {
		if own, other := post("192.0.2.1", size), post("192.0.2.2", size); own != http.StatusServiceUnavailable ||
			other != http.StatusBadRequest {
			t.Errorf("%d bytes: %d for the same address, %d for another", size, own, other)
		}
	}
	s.mustSubmit(s.endOf("bob", grant, statement.Revoke))
	for _, release := range releases {
		release()
	}
	if s.server.large.Keys() != 0 || post("192.0.2.1", 1) != http.StatusBadRequest {
		t.Error("the address has no slots again, or stays listed")
	}
}

// deadlineRecorder is a ResponseRecorder that accepts a read deadline and ignores it.
type deadlineRecorder struct{ *httptest.ResponseRecorder }

func (deadlineRecorder) SetReadDeadline(time.Time) error { return nil }

func TestListenerReportsConnectionLimitUsage(t *testing.T) {
	var front *Listener
	s := newTestBroker(t, nil, func(_ *Server, l *Listener) {
		front = l
		l.connections.perAddress = 8
	})
	for range 6 {
		stream, err := s.clientOf("alice").Watch(t.Context(), nil)
		s.must(err)
		defer stream.Close()
	}
	if used := front.Used(); used < 0.75 || used > 1 {
		t.Errorf("%v is used", used)
	}
}

func TestHostsGetTheSpanOfAnEndedRequest(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	asked := s.deployment.SignRequest("alice", "db-admin", "db1", 60, brokertest.Key(t), nil)
	id := s.mustSubmit(asked).Request
	s.mustSubmit(s.deployment.Sign(statement.End{Head: s.deployment.Head(statement.KindEnd, "alice"),
		Request: string(id), How: statement.Withdraw}, "alice"))
	frames, _ := s.untilHeartbeat("db1", statement.Hash{}, nil)
	if got := frames[len(frames)-1].Ended.Span; got != (broker.Dossier{Request: asked}).Span() || got.Person != "alice" {
		t.Errorf("got %+v", got)
	}
}
