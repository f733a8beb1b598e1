package server

import (
	"slices"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

func TestTheListOfHostsComesInPages(t *testing.T) {
	s := newTestBroker(t, nil, func(server *Server, _ *Listener) { server.hostsPerPage = 2 })
	want := slices.Concat([]statement.HostName{"db1"}, s.enrolAll(3), []statement.HostName{"web1"})
	shown, err := s.clientOf("alice").Hosts(t.Context())
	s.must(err)
	var got []statement.HostName
	for _, host := range shown.Hosts {
		got = append(got, host.Name)
	}
	if !slices.Equal(got, want) || shown.More {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestQueuedHostReportsDoNotBlockUserSubmissions(t *testing.T) {
	s := newTestBroker(t, nil, func(server *Server, _ *Listener) { server.slotWait = time.Hour })
	for range maxReporting {
		s.server.reporting.All <- struct{}{}
	}
	host := s.hostClient("db1")
	report := s.refusalReport("db1", s.hosts["db1"])
	filed := make(chan error, 1)
	go func() {
		_, err := host.Submit(t.Context(), report)
		filed <- err
	}()
	wait.For(t, "the report arrives", func() bool { return s.server.reporting.Keys() > 0 || len(filed) > 0 })
	if taken := len(s.server.submissionSlots.All); taken > 0 || len(filed) > 0 {
		t.Fatalf("%d slots of people are taken, and %d reports were answered", taken, len(filed))
	}
	s.grant("alice", "web-deploy", "web1", brokertest.Key(t))
	<-s.server.reporting.All
	s.must(<-filed)
}
