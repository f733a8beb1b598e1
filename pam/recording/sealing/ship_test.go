//go:build root

package sealing

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/pam/storage"
)

// cutOff makes the broker refuse all chunks as if it were unavailable.
func (h *host) cutOff() {
	h.broker.RefuseChunks(func(recording.Header) broker.Kind { return broker.Unavailable })
}

func TestChunksAreRetriedUntilBrokersAcceptThem(t *testing.T) {
	for sentence, kind := range map[string]broker.Kind{"no room": broker.Unavailable, "older brokers": broker.Missing,
		"an unknown host": broker.Denied} {
		t.Run(sentence, func(t *testing.T) {
			h, r := recordingHost(t, policy.RecordOn)
			var tries atomic.Int64
			h.broker.RefuseChunks(func(recording.Header) broker.Kind { tries.Add(1); return kind })
			sender := r.record("sh")
			h.print(sender, "one ")
			h.step()
			h.print(sender, "two")
			h.end(sender)
			h.stepUntil("the anchor does not wait, and pieces are tried again", func() bool { return tries.Load() > 2 && len(h.play()) == 1 })
			h.broker.RefuseChunks(nil)
			h.want("one two[end]", 0)
		})
	}
}

func TestChunksAreUploadedAfterNetworkOutage(t *testing.T) {
	h, r := recordingHost(t, policy.RecordOn)
	sender := r.record("sh")
	reconnect := h.broker.Disconnect()
	for range 3 {
		h.print(sender, ".")
		h.step()
	}
	h.end(sender)
	h.step()
	if len(h.broker.Chunks()) > 0 || h.Stats().WaitingBytes == 0 {
		t.Fatalf("%+v", h.Stats())
	}
	reconnect()
	h.want("...[end]", 0)
}

func TestABacklogDoesNotDelayAnotherRecording(t *testing.T) {
	h, r := recordingHost(t, policy.RecordOn)
	h.cutOff()
	backlog := r.record("backlog")
	for range 20 {
		h.print(backlog, ".")
		h.step()
	}
	h.end(backlog)
	h.end(r.record("fresh"))
	h.step()
	h.broker.RefuseChunks(nil)
	h.settle()
	if at := slices.IndexFunc(h.broker.Chunks(), func(p recording.Piece) bool { return must(p.Claimed()).Last }); at > 3 {
		t.Errorf("it came as piece %d", at+1)
	}
}

func TestPermanentlyRefusedChunkLeavesGapAndStaysOnHost(t *testing.T) {
	h, r := recordingHost(t, policy.RecordOn)
	h.broker.RefuseChunks(func(p recording.Header) broker.Kind { return map[uint64]broker.Kind{2: broker.Invalid}[p.Number] })
	sender := r.record("sh")
	for _, text := range []string{"one", "two"} {
		h.print(sender, text)
		h.step()
	}
	h.print(sender, "three")
	h.end(sender)
	if why := h.want("one[missing]three[end]", 1).anchor().Why; !strings.HasPrefix(why, "the brokers refused a chunk") {
		t.Error(why)
	}
	if text := h.textAside(); text != "two" || h.Stats().Refused != 1 {
		t.Errorf("aside: %q; %+v", text, h.Stats())
	}
}

// textAside returns the recorded output in the chunks that the host has set aside.
func (h *host) textAside() (text string) {
	for _, path := range must(filepath.Glob(h.c.AgentDir.Path(storage.AsideDir, "pieces.*"))) {
		for line := range bytes.Lines(must(os.ReadFile(path))) {
			for _, e := range must(must(recording.ParsePiece(line)).Events(frank)) {
				if e.Kind == recording.KindOutput {
					text += string(e.Data)
				}
			}
		}
	}
	return text
}
