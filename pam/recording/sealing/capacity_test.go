//go:build root

package sealing

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/pam/storage"
)

// onOwnDisk moves the state directory to a tmpfs of the given size. The returned function fills that disk until only
// free bytes are left.
func (h *host) onOwnDisk(size string) (leave func(free int64)) {
	disk := filepath.Join(h.Dir, "disk")
	h.check(errors.Join(os.Mkdir(disk, 0o700), unix.Mount("tmpfs", disk, "tmpfs", 0, "size="+size),
		os.CopyFS(filepath.Join(disk, "host"), os.DirFS(filepath.Join(h.Dir, "host")))))
	h.t.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
	h.Dir = disk
	h.limits.keepFree = 2 << 20
	return func(free int64) {
		filler := must(os.Create(filepath.Join(disk, "filler")))
		defer filler.Close()
		var stat unix.Statfs_t
		h.check(unix.Statfs(disk, &stat))
		if size := int64(stat.Bfree)*int64(stat.Bsize) - free; size > 0 {
			_, _ = filler.Write(make([]byte, size)) // this may fail if the agent has used the last block
		}
	}
}

func TestFullDiskLeavesGapAndRecordingContinues(t *testing.T) {
	for sentence, free := range map[string]int64{"nearly": 1 << 20, "to the last block": 0} {
		t.Run(sentence, func(t *testing.T) {
			t.Parallel()
			h := newHost(t, policy.RecordOn)
			leave := h.onOwnDisk("8m")
			h.start().grant("alice")
			sender := h.sudo("alice").record("sh")
			h.print(sender, "before")
			h.step()
			reserve := h.c.AgentDir.ReservedBytes()
			leave(free)
			for range 2 {
				h.print(sender, "12345")
				h.step()
			}
			if err := h.CanRecord(); !errors.Is(err, errDiskFull) || h.c.AgentDir.ReservedBytes() != reserve || reserve < storage.MinReserve {
				t.Errorf("CanRecord: %v; the reserve went from %d to %d", err, reserve, h.c.AgentDir.ReservedBytes())
			}
			leave(8 << 20)
			h.check(h.CanRecord())
			h.print(sender, "after")
			h.end(sender)
			p := h.want(fmt.Sprintf("before[gap 10: %s]after[end]", errDiskFull), 1)
			if why := p.anchor().Why; why != "10 bytes were left out: "+errDiskFull.Error() {
				t.Error(why)
			}
		})
	}
}

func TestCommandRunOnAFullDiskIsLoggedWithAnEmptyRecording(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordOn)
	leave := h.onOwnDisk("8m")
	h.start().grant("alice")
	leave(1 << 20)
	sender := h.sudo("alice").record("sh")
	h.print(sender, "12345")
	h.end(sender)
	if why := h.want("", 1).anchor().Why; why != "5 bytes were left out: "+errDiskFull.Error() {
		t.Error(why)
	}
}

func TestGrantThatFillsTheSpoolCausesAGapOnlyInItsOwnRecording(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordOn)
	h.limits.spool = 1 << 20
	h.start().cutOff()
	h.grant("alice")
	flood := h.sudo("alice").record("yes")
	much := strings.Repeat("y", 150<<10)
	for range 5 { // two fit into half of the spool
		h.print(flood, much)
		h.step()
	}
	h.check(h.CanRecord())
	h.grant("erin")
	other := h.sudo("erin").record("cat")
	h.print(other, much)
	h.end(other)

	h.broker.RefuseChunks(nil)
	h.stepUntil("there is room", func() bool { return h.spooled.used() == 0 })
	h.print(flood, "after")
	h.end(flood)
	h.settle()
	for _, p := range h.play() {
		if p.command == "cat" {
			h.wantPlayed(p, much+"[end]", 0)
			continue
		}
		var left int
		rest := strings.TrimPrefix(p.text, much+much)
		gaps := uint64(0)
		for ; strings.HasPrefix(rest, "[gap "); gaps++ {
			var size int
			must(fmt.Sscanf(rest, "[gap %d:", &size))
			_, rest, _ = strings.Cut(rest, errSpoolFull.Error()+"]")
			left += size
		}
		if left != 3*len(much) || rest != "after[end]" || gaps != 1 || p.anchor().Anchor.Gaps != 1 {
			t.Errorf("%d gaps of %d bytes, then %.40q; anchor %+v", gaps, left, rest, p.anchor().Anchor)
		}
	}
}

func TestSessionWithRequiredRecordingEndsWhenDiskIsFull(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordRequired)
	leave := h.onOwnDisk("8m")
	h.start().grant("alice")
	r := h.sudo("alice")
	late := h.sudo("alice")
	sender := r.record("sh")
	h.print(sender, "before")
	h.step()
	leave(1800 << 10) // a last piece still fits
	if _, err := late.tryRecord("sh"); err == nil || !strings.Contains(err.Error(), errDiskFull.Error()) {
		t.Errorf("a new recording: %v", err)
	}
	h.print(sender, "12345")
	h.step()
	h.waitFor("the session ends", r.sudo.IsDead)
	h.settle()
	h.wantPlayed(h.play()[0], fmt.Sprintf("before[gap 5: %s][end it cannot be recorded: %[1]s]", errDiskFull), 1)
}

func TestLargestEventsFitIntoChunks(t *testing.T) {
	h, r := recordingHost(t, policy.RecordOn)
	conn := r.hello(strings.Repeat("<\xff", 8<<10))
	largest := recording.Event{Kind: recording.KindOutput, Data: []byte(strings.Repeat("x", recording.MaxData))}
	for range 20 {
		must(conn.Write(largest.Append(nil)))
	}
	largest.Kind = recording.KindEnd
	must(conn.Write(largest.Append(nil)))
	h.waitFor("all is read", func() bool { return h.taken() == 21 })
	h.want(strings.Repeat("x", 20*recording.MaxData)+"[end the recorder's last event was too long]", 0)
}
