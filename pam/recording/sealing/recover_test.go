//go:build root

package sealing

import (
	"bytes"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

// kill simulates a crash. It stops the agent, and then restores the recording journal to what it was before the agent
// shut down.
func (h *host) kill() {
	h.t.Helper()
	image := filepath.Join(h.t.TempDir(), "image")
	h.mu.Lock()
	h.check(errors.Join(os.MkdirAll(h.journal.dir, 0o700), os.CopyFS(image, os.DirFS(h.journal.dir))))
	h.mu.Unlock()
	h.stop()
	h.check(errors.Join(os.RemoveAll(h.journal.dir), os.CopyFS(h.journal.dir, os.DirFS(image))))
}

// awaitRecorder waits until a recorder has reconnected, and the sealer has read the given number of events from it.
func (h *host) awaitRecorder(events uint64) {
	h.t.Helper()
	h.waitFor("the recorder is back", func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		for _, c := range h.chains {
			return c.stream != nil && c.taken == events
		}
		return false
	})
}

func TestAgentKilledAtAnyStepLosesNoRecordedOutput(t *testing.T) {
	h, r := recordingHost(t, policy.RecordRequired)
	steps := []func(){
		func() {}, // the events are in memory
		func() { // their piece is written, and not acknowledged
			h.mu.Lock()
			defer h.mu.Unlock()
			for _, c := range h.chains {
				h.check(h.seal(c, nil))
			}
		},
		func() { h.cutOff(); h.step() }, // it is synced and acknowledged
		func() {
			h.broker.RefuseChunks(nil)
			h.stepUntil("it is shipped", func() bool { return h.spooled.used() == 0 })
		},
		func() { h.check(h.checkpoint()) },
		func() { h.stepUntil("only the checkpoint is left", func() bool { return len(h.segments()) == 0 }) },
	}
	sender := r.record("sh")
	text := ""
	for last := range steps {
		word := string(rune('a' + last))
		h.print(sender, word)
		text += word
		for _, step := range steps[:last+1] {
			step()
		}
		h.kill()
		h.start().awaitRecorder(uint64(len(text)))
	}
	h.end(sender)
	h.kill() // before its anchor
	if p := h.start().want(text+"[end]", 0); p.command != "sh" || r.sudo.IsDead() {
		t.Errorf("the command is %q; the session is dead: %v", p.command, r.sudo.IsDead())
	}
}

func TestStoppingAgentSavesBufferedRecording(t *testing.T) {
	h, r := recordingHost(t, policy.RecordOn)
	h.print(r.record("sh"), "typed")
	h.stop()
	r.killRecorder()
	h.start().want("typed"+endedBy(errGoneMeanwhile), 1)
}

func TestRecordingEndsAtLastSyncedDataAfterPowerLoss(t *testing.T) {
	for sentence, c := range map[string]struct {
		damage func(line []byte) []byte
		want   string
	}{
		"the last line is lost":  {func([]byte) []byte { return nil }, "one"},
		"half of it is there":    {func(line []byte) []byte { return line[:len(line)/2] }, "one"},
		"its blocks hold zeroes": {func(line []byte) []byte { return make([]byte, len(line)) }, "one"},
		"it is whole":            {func(line []byte) []byte { return line }, "onetwo"},
	} {
		t.Run(sentence, func(t *testing.T) {
			h, r := recordingHost(t, policy.RecordOn)
			sender := r.record("sh")
			h.print(sender, "one")
			h.step()
			h.waitFor("the first piece", func() bool { return h.spooled.used() == 0 })
			h.print(sender, "two")
			h.mu.Lock()
			for _, c := range h.chains {
				h.flushStream(c)
			}
			unsynced := h.unsynced[0]
			h.mu.Unlock()
			h.kill()
			r.killRecorder()
			data := must(os.ReadFile(unsynced.segment.path))
			h.check(os.WriteFile(unsynced.segment.path, append(data[:unsynced.offset], c.damage(data[unsynced.offset:])...), 0o600))
			h.BootID = "boot-2"
			h.start().want(c.want+"[gap 0: the host shut down or crashed][end the host shut down or crashed]", 1)
		})
	}
}

func TestRecordingsEndWithWhatWasSavedIfTheirStateFileIsDamaged(t *testing.T) {
	h, r := recordingHost(t, policy.RecordOn)
	h.cutOff()
	h.print(r.record("sh"), "one")
	h.step()
	h.kill()
	r.killRecorder()
	h.check(os.WriteFile(filepath.Join(h.journal.dir, checkpointFile), []byte("{"), 0o600))
	h.broker.RefuseChunks(nil)
	h.start().want("one", 1)
}

func TestChunksFromEarlierEnrolmentStayOnHostAndAreReported(t *testing.T) {
	h, r := recordingHost(t, policy.RecordOn)
	h.cutOff()
	sender := r.record("sh")
	h.print(sender, "waiting")
	h.end(sender)
	h.stop()
	h.check(h.AgentDir().PutTime(storage.UnknownHostFile, 1))
	must(h.AgentDir().Enrol(h.Deployment.HostToken("db1", map[string]string{"tier": "db"}), hosttest.MachineID,
		statement.Ed25519, rand.Reader))
	h.broker.RefuseChunks(nil)
	h.start().settle()
	all := h.play()
	if len(all) != 1 || all[0].Number != 0 || h.textAside() != "waiting" {
		t.Fatalf("%d recordings; aside: %q", len(all), h.textAside())
	}
	if report := all[0].anchor(); report.Anchor.Pieces != 1 || report.Anchor.Gaps != 1 || !strings.Contains(report.Why, "was enrolled again") {
		t.Errorf("%+v: %s", report.Anchor, report.Why)
	}
}

func FuzzParseLine(f *testing.F) {
	f.Add(must(encodeLine(state{Header: recording.Header{Began: 1, Until: 1}}, []byte("{}"))))
	f.Add(must(encodeLine(state{Header: recording.Header{Began: 1}}, nil)))
	f.Fuzz(func(t *testing.T, line []byte) {
		if _, piece, err := parseLine(line); err == nil && !bytes.HasSuffix(line[:len(line)-1], piece) {
			t.Errorf("%q holds no %q", line, piece)
		}
	})
}
