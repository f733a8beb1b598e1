package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/cluster/storage"
)

// TestPreflightThatDiesMeansADamagedDisk holds each way in which the reader's process may end to what is said of it.
func TestPreflightThatDiesMeansADamagedDisk(t *testing.T) {
	for name, try := range map[string]struct {
		does string
		says string // "": the node is asked next
	}{
		"ends in order":        {"exit 0", ""},
		"refuses":              {"exit 1", ""},
		"dies of SIGBUS":       {"kill -BUS $$", "disk check crashed (signal: bus error"},
		"panics":               {"exit 2", "disk check crashed (exit status 2"},
		"hangs":                {"exec sleep 60", "did not finish"},
		"is killed for memory": {"kill -KILL $$", "disk check crashed (signal: killed"},
	} {
		t.Run(name, func(t *testing.T) {
			isIntact, err := checkReader(t.Context(), time.Second, "sh", "-c", try.does)
			switch {
			case isIntact != (try.does == "exit 0"):
				t.Errorf("the disk counts as intact: %v", isIntact)
			case try.says == "" && err != nil:
				t.Errorf("got %v", err)
			case try.says != "" && (!errors.Is(err, storage.ErrDamaged) || !strings.Contains(err.Error(), try.says)):
				t.Errorf("got %v, want %q", err, try.says)
			}
		})
	}
}

func TestALargeSnapshotGetsMoreTimeToLoad(t *testing.T) {
	t.Parallel()
	p := newProcess(t)
	p.start()
	p.kill()

	// Only the size of the newest snapshot matters here. The files are sparse, and the broker exits after its check.
	for name, size := range map[string]int64{"9-99-1": 1 << 20, "9-100-2": 300 << 20} {
		dir := filepath.Join(p.dir, "broker", storage.SnapshotsDir, name)
		state := filepath.Join(dir, "state.bin")
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(state, nil, 0o600), os.Truncate(state, size)); err != nil {
			t.Fatal(err)
		}
	}

	socket := fmt.Sprint("@pim-notify-", rand.Uint64())
	systemd, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	cmd := brokerd(t.Context(), "dev", "--dir", p.dir)
	cmd.Env = append(cmd.Env, "NOTIFY_SOCKET="+socket)
	output, _ := cmd.CombinedOutput()

	if err := systemd.SetReadDeadline(time.Now().Add(waitTimeout)); err != nil {
		t.Fatal(err)
	}
	message := make([]byte, 100)
	n, _, err := systemd.ReadFrom(message)
	if err != nil {
		t.Fatalf("systemd got no message: %v\n%s", err, output)
	}
	want := fmt.Sprint("EXTEND_TIMEOUT_USEC=", (12 * time.Minute).Microseconds())
	if got := string(message[:n]); got != want {
		t.Errorf("systemd got %q, want %q", got, want)
	}
}

// TestTheRealBrokerRefusesADamagedDisk alters bytes of a stopped broker's raft.db, and cuts it: the program says what
// to type, or nothing was harmed and it serves. It never dies of the disk.
func TestTheRealBrokerRefusesADamagedDisk(t *testing.T) {
	t.Parallel()
	p := newProcess(t)
	p.start()
	for range 20 {
		proof, err := p.ask("alice", 600)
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
