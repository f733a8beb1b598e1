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

// TestDiskCountsAsDamagedIfTheCheckAtStartupCrashes holds each way in which the reader's process may end to what is
// said of it.
func TestDiskCountsAsDamagedIfTheCheckAtStartupCrashes(t *testing.T) {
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
