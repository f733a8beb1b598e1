//go:build root

package agent

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/doctor/health"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
)

// The agent reports its status to root, on root's socket; the answer allows nothing. Doctor's own account question is
// refused, and the refusal is not reported.
func TestAgentReportsStatusOnlyToRoot(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	m.Enforce()
	s := m.serve()
	s.settle()
	allowSocket(t, s.pam)
	allowSocket(t, s.principals)
	root := hosttest.NewCaller(t, 0, 0)
	for _, findings := range [][]finding.Finding{nil, bypassFindings} {
		s.SetFindings(findings)
		got := root.Ask(s.pam, &wire.Status{})
		status, err := health.ParseStatus(got.Text)
		if err != nil || got.Allow || status.Revision != 1 || !status.Granting || status.Why != "" {
			t.Errorf("%+v, %+v, %v", got, status, err)
		}
	}
	for socket, uid := range map[string]int{s.pam: hosttest.AliceUID, s.principals: 0} {
		if got := hosttest.NewCaller(t, uid, uid).Ask(socket, &wire.Status{}); got.Text != "" {
			t.Errorf("uid %d hears %+v", uid, got)
		}
	}
	if got := root.Ask(s.pam, &wire.Account{Service: "login", User: "postgres", RHost: DoctorRemoteHost}); got.Allow ||
		strings.Contains(m.Log.String(), "postgres") {
		t.Errorf("%+v\n%s", got, m.Log)
	}
}
