//go:build root

package agent

import (
	"context"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/hosttest"
)

// An agent that is stopped while a program of its checks the machine answers until the program has ended: the next
// agent cannot start before that, and sudo waits for less than a second.
func TestAgentKeepsAnsweringWhileShutdownWaitsForRunningCheck(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	a := m.startAgent()
	looks := make(chan struct{})
	ending := make(chan struct{})
	ended := make(chan struct{})
	s := m.serveAgent(a, func(ctx context.Context) {
		close(looks)
		<-ctx.Done()
		close(ending)
		<-ended
	})
	s.settle()
	<-looks
	stopped := make(chan struct{})
	go func() { s.stop(); close(stopped) }()
	<-ending
	for range 3 {
		if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); !got.Allow {
			t.Errorf("%+v\n%s", got, m.Log)
		}
	}
	close(ended)
	<-stopped
	next := m.serve()
	next.settle()
	if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(next.pam, sudoAccount("alice")); !got.Allow {
		t.Errorf("the next agent: %+v\n%s", got, m.Log)
	}
}
