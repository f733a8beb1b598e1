//go:build root

package report

import (
	"io"
	"slices"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest/mounttest"
)

// dyingSigner simulates a crash while a report is being saved. It makes left more signatures, and then blocks forever.
// At that point the report has a number, but no file.
type dyingSigner struct {
	ssh.Signer
	left int
	dead chan struct{}
}

func (s *dyingSigner) Sign(random io.Reader, data []byte) (*ssh.Signature, error) {
	s.left--
	if s.left < 0 {
		close(s.dead)
		select {} // like a kill, this runs no deferred call
	}
	return s.Signer.Sign(random, data)
}

// killWhileSaving simulates a crash after the agent has saved the given number of files, and starts a new agent. It
// reports whether there were more files to save.
func (h *diskHost) killWhileSaving(files int) (wasSaving bool) {
	signer := &dyingSigner{h.signer, files, make(chan struct{})}
	saved := make(chan struct{})
	dying := h.outbox
	dying.signer = signer
	go func() { dying.Flush(); close(saved) }()
	select {
	case <-signer.dead:
		wasSaving = true
	case <-saved:
	}
	h.restart()
	return wasSaving
}

func TestReportIsKeptWhenItsSequenceNumberIsReusedAfterKill(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	h := newDiskHost(t)
	h.queueRuns(someGrant, 1, "/usr/bin/id")
	h.killWhileSaving(0)
	h.add(statement.SessionOpened, 1)
	h.restart()
	h.Flush()
	h.want(2, false)
}

func FuzzQueueCopy(f *testing.F) {
	const report = "\n" + `{"report":{"what":"opened"}}`
	for _, seed := range []string{"", report, report + "\n" + `{"number":7,"positions":[0,-1,9]}`, report + "\n{\"rep"} {
		f.Add([]byte(seed), uint64(7))
	}
	f.Fuzz(func(t *testing.T, data []byte, lastUsed uint64) {
		q, unused := parseQueue(data, lastUsed)
		if len(q.positions) != len(q.reports) || !slices.IsSorted(q.positions) || (len(unused) > 0 && unused[0] <= lastUsed) {
			t.Errorf("%q is read as %+v, %v", data, q, unused)
		}
	})
}
