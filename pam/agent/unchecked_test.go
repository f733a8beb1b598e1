//go:build root

package agent

import (
	"context"
	"errors"
	"testing"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

func TestUncheckedHostRefusesOnlySessionsThatDependOnItsHealthCheck(t *testing.T) {
	h := newManualHost(t, nil)
	h.config.IsChecked = func() bool { return false }
	for _, c := range []struct {
		session   system.Session
		isRefused bool
	}{
		{system.Session{IsCommand: true}, true},
		{system.Session{Record: policy.RecordRequired}, true},
		{system.Session{Record: policy.RecordRequired, Caller: "alice"}, true},
		{system.Session{Record: policy.RecordOn}, false},
		{system.Session{}, false},
	} {
		if err := h.checkRecording(&c.session); errors.Is(err, errUnchecked) != c.isRefused {
			t.Errorf("%+v: got %v", c, err)
		}
	}

	command := h.grantCommand("db-admin")
	h.wantRefusal(&wire.Account{Service: "sshd", User: "postgres"}, &system.Peer{}, "still checking")
	h.wantRefusal(h.loginWith("postgres", command), h.process(0, "sshd"), "still checking")
	h.shell("postgres", h.grant("alice", "db-admin", 600))
}

func TestPAMAccountPhaseWaitsForPendingHostCheck(t *testing.T) {
	h := newManualHost(t, nil)
	h.grantCommand("db-admin")
	h.revoke(h.grantCommand("db-admin"))
	calls := 0
	h.config.IsChecked = func() bool {
		calls++
		return calls > 3
	}
	ctx := context.WithValue(t.Context(), waitsKey{}, func() waits { return waits{opening: time.Minute} })
	if answer, _ := h.answer(ctx, &wire.Account{Service: "sshd", User: "postgres"}, &system.Peer{}); !answer.Allow {
		t.Errorf("got %+v", answer)
	}
}
