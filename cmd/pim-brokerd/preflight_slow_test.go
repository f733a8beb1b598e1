//go:build slow

package main

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestBrokerProcessRefusesADamagedDiskInsteadOfCrashing alters bytes of a stopped broker's raft.db, and cuts it: the
// program says what to type, or nothing was harmed and it serves. It never dies of the disk.
func TestBrokerProcessRefusesADamagedDiskInsteadOfCrashing(t *testing.T) {
	t.Parallel()
	p := newProcess(t)
	p.start()
	for range 20 {
		proof, err := p.newRequest("alice", 600)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.as("alice").Submit(t.Context(), proof); err != nil {
			t.Fatal(err)
		}
	}
	p.kill()
	path := filepath.Join(p.dir, "broker", "raft.db")
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	draw := rand.New(rand.NewPCG(4, 4))
	refused := 0
	const tries = 24
	for i := range tries {
		harmed := append([]byte(nil), whole...)
		if i%4 == 0 {
			harmed = harmed[:draw.IntN(len(whole)/4096)*4096]
		} else {
			harmed[draw.IntN(64<<10)] ^= byte(1 + draw.IntN(255))
		}
		if err := os.WriteFile(path, harmed, 0o600); err != nil {
			t.Fatal(err)
		}
		out, err := brokerd(t.Context(), "preflight", "--dir", filepath.Join(p.dir, "broker")).CombinedOutput()
		if err == nil {
			continue
		}
		refused++
		if refused > 4 { // each start waits for its port and its people
			continue
		}
		started, err := brokerd(t.Context(), "dev", "--dir", p.dir).CombinedOutput()
		if err == nil || !strings.Contains(string(started), "run pim-brokerd quarantine, then pim-brokerd join") ||
			strings.Contains(string(started), "goroutine") {
			t.Errorf("preflight said %s; the start ended with %v:\n%s", out, err, started)
		}
	}
	if refused < tries/4 {
		t.Errorf("%d of %d refused", refused, tries)
	}
	if err := os.WriteFile(path, whole, 0o600); err != nil {
		t.Fatal(err)
	}
	p.start()
}
