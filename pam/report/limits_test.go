package report

import (
	"testing"

	"pim-ssh/pam/sessions"
	"pim-ssh/pam/sudoers"
)

func TestSessionsThatWaitForSudosLogAreLimited(t *testing.T) {
	r := &SudoRuns{Log: sudoers.Log{Path: "sudo.json"}}
	for n := range maxSessions + 1 {
		r.SessionStarted(sessions.Session{Service: "sudo", Asked: int64(n)})
	}
	if len(r.sessions) != maxSessions {
		t.Errorf("%d sessions wait", len(r.sessions))
	}
}
