package clustertest

import (
	"bytes"
	"fmt"
	"io"
	"sync"
	"time"

	"pim-ssh/broker/statement"
)

// journal keeps what brokers say, and what was done to them.
type journal struct {
	mu  sync.Mutex // guards all
	all bytes.Buffer
}

const journalMax = 8 << 20

func newJournal() *journal { return &journal{} }

func (j *journal) note(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	fmt.Fprintf(&j.all, "%s "+format+"\n", append([]any{time.Now().UTC().Format("15:04:05.000")}, args...)...)
}

// contains reports whether a broker has said something.
func (j *journal) contains(name statement.BrokerName, words string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	for line := range bytes.Lines(j.all.Bytes()) {
		if _, said, is := bytes.Cut(line, []byte(" "+name+": ")); is && bytes.Contains(said, []byte(words)) {
			return true
		}
	}
	return false
}

func (j *journal) of(name statement.BrokerName) io.Writer { return brokerLog{j, name} }

// brokerLog is one broker's log.
type brokerLog struct {
	to   *journal
	name statement.BrokerName
}

// Write keeps a line.
func (v brokerLog) Write(p []byte) (int, error) {
	v.to.mu.Lock()
	defer v.to.mu.Unlock()
	if v.to.all.Len() < journalMax {
		fmt.Fprintf(&v.to.all, "%s %s: %s", time.Now().UTC().Format("15:04:05.000"), v.name, p)
	}
	return len(p), nil
}
