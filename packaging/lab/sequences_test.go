//go:build lab && slow

package lab

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest/soak"
)

// Grants that open and end in any order must leave exactly the right rules, records, units and processes on a real
// host. In `make soak` there are five hundred sequences on each of four hosts. The test itself is in package agent.
func TestRandomGrantSequencesLeaveCorrectStateOnRealHost(t *testing.T) {
	parallel(t)
	hosts := 1
	each := 10
	if soak.On {
		hosts = 4
		each = 500
	}
	program := filepath.Join(t.TempDir(), "agent.test")
	build := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-tags", "root,onhost", "-o", program, "pim-ssh/pam/agent")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	s := newBareHostLab(t, anyHosts(hosts))
	for _, host := range s.hosts {
		t.Run(host, func(t *testing.T) {
			t.Parallel()
			s.Renew(t, host, "--bare")
			s.Put(t, host, "/root/agent.test", 0o755, read(t, program))
			got := s.BeginLab(t, "exec", host, "--", "env", fmt.Sprintf("PIM_SEQUENCES=%d", each), "/root/agent.test",
				"-test.v", "-test.timeout=30m", "-test.run=^TestRandomSequencesOfGrantsAndRestartsLeaveCorrectHostState$").Wait(t, 30*time.Minute)
			if got.Code != 0 || !strings.Contains(got.Out, "--- PASS: TestRandomSequencesOfGrantsAndRestartsLeaveCorrectHostState") {
				t.Fatalf("exit code %d\n%s", got.Code, got.Out)
			}
			for line := range strings.Lines(got.Out) {
				if strings.Contains(line, "seed") || strings.Contains(line, "equences") {
					t.Log(strings.TrimSpace(line))
				}
			}
			if left := s.Exec(t, host, "systemctl", "list-units", "--all", "--no-legend", "--plain",
				"pim-g-*").Out; left != "" {
				t.Errorf("left:\n%s", left)
			}
		})
	}
}
