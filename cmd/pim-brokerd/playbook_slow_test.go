//go:build slow

package main

import (
	"encoding/json/v2"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/statement"
)

// wantRuns checks that pim-ssh audit grants shows the given number of sudo runs for alice's grant on one host.
func (p *playbookFleet) wantRuns(runs int) {
	var found struct {
		SudoRuns int `json:"sudo_runs"`
	}
	out, talk, code := p.joinedUser("frank").run("audit", "grants", "--person", "alice", "--host", "w00001", "-o", "json")
	if code != 0 && code != 8 { // the grant is still open
		p.t.Fatalf("exit %d\n%s%s", code, out, talk)
	}
	if err := json.Unmarshal([]byte(out), &found); err != nil || found.SudoRuns != runs {
		p.t.Errorf("%d sudo runs on record, want %d: %v", found.SudoRuns, runs, err)
	}
}

func TestEveryAnsiblePlaybookCommandOnFleetIsInAuditLog(t *testing.T) {
	size := 40
	if !soak.On {
		size = 3
	}
	p := newPlaybookFleet(t, size)
	p.play(200, statement.MaxBatch)
	p.wantRuns(200)
	shown := p.joinedUser("alice").mustRun(0, "show", string(p.grant))
	if n := strings.Count(shown, "BECOME-SUCCESS-"); n != size*200 {
		t.Errorf("show has %d runs", n)
	}
	p.joinedUser("frank").mustRun(0, "audit", "verify")
}
