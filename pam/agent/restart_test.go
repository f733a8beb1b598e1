package agent

import (
	"context"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/finding"
)

// An agent that is stopped while a program of its checks the machine answers until the program has ended: the next
// agent cannot start before that, and sudo waits for less than a second.
func TestStoppingAgentStillAnswers(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.enforce()
	m.storeDossier(dbAdminDossier("alice", "db1")(d))
	a := m.startAgent()
	looks, ending, ended := make(chan struct{}), make(chan struct{}), make(chan struct{})
	l := &scriptedWatch{fingerprint: "1"}
	a.Watch = l.watch()
	a.Watch.Findings = func(ctx context.Context) ([]finding.Finding, error) {
		close(looks)
		<-ctx.Done()
		close(ending)
		<-ended
		return nil, ctx.Err()
	}
	s := m.serveAgent(a)
	s.settle()
	<-looks
	stopped := make(chan struct{})
	go func() { s.stop(); close(stopped) }()
	<-ending
	for range 3 {
		if got := newCaller(t, aliceUID, 0).ask(s.pam, sudoAccount("alice")); !got.Allow {
			t.Errorf("%+v\n%s", got, m.log)
		}
	}
	close(ended)
	<-stopped
	next := m.serve()
	next.settle()
	if got := newCaller(t, aliceUID, 0).ask(next.pam, sudoAccount("alice")); !got.Allow {
		t.Errorf("the next agent: %+v\n%s", got, m.log)
	}
}
