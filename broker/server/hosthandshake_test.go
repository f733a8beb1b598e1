package server

import (
	"testing"

	"pim-ssh/broker/audit"
)

func TestPeopleDoNotWaitBehindTheHandshakesOfHosts(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	s.must(s.record.Once())
	for range cap(s.listener.hostHandshakes) {
		s.listener.hostHandshakes <- struct{}{}
	}
	host, answered := s.hostClient("db1"), make(chan error, 1)
	go func() {
		_, err := host.RecordOnce(t.Context())(audit.PathCheckpoint)
		answered <- err
	}()
	_, err := s.clientOf("alice").Whoami(t.Context())
	s.must(err)
	if len(answered) > 0 {
		t.Fatalf("the host did not wait for its turn: %v", <-answered)
	}
	<-s.listener.hostHandshakes
	s.must(<-answered)
}
