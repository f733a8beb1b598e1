package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// queuePrefix starts the file name of a QueueCopy. An increasing number follows it.
const queuePrefix = "queued-"

// QueueCopy is a backup file in /run for reports that are still only in memory, so that they survive if the agent is
// killed. pam/report defines the format. An empty file means that the backup failed, so reports may be lost. The
// methods use only /run, never the disk, and are not safe for concurrent use.
type QueueCopy struct {
	path        string // empty if copying to /run is disabled
	isAbandoned bool
}

// NewQueueCopy returns a copy that has no file yet.
func (s *AgentDir) NewQueueCopy() *QueueCopy {
	if s.unsaved.copyDir == "" {
		return &QueueCopy{}
	}
	return &QueueCopy{path: filepath.Join(s.unsaved.copyDir, fmt.Sprintf("%s%016d", queuePrefix, s.lastQueue.Add(1)))}
}

// QueueCopies returns the copies that earlier agents left, oldest first. Call it before NewQueueCopy.
func (s *AgentDir) QueueCopies() (copies []*QueueCopy) {
	// Ignore the error. TakeOver has read the same directory, and treats a failure as a possible loss of reports.
	entries, _ := os.ReadDir(s.unsaved.copyDir)
	for _, e := range entries {
		digits, isQueue := strings.CutPrefix(e.Name(), queuePrefix)
		if number, err := strconv.ParseUint(digits, 10, 63); isQueue && err == nil {
			s.lastQueue.Store(max(number, s.lastQueue.Load()))
			copies = append(copies, &QueueCopy{path: filepath.Join(s.unsaved.copyDir, e.Name())})
		}
	}
	return copies
}

// Read returns the content of the copy, or nothing if it cannot be read.
func (q *QueueCopy) Read() []byte {
	data, err := os.ReadFile(q.path)
	q.isAbandoned = err != nil || len(data) == 0
	if q.isAbandoned {
		return nil
	}
	return data
}

// Append adds to the copy, or abandons it if /run has no room.
func (q *QueueCopy) Append(data []byte) {
	if q.path == "" || q.isAbandoned {
		return
	}
	if checkRoomForCopies(filepath.Dir(q.path)) != nil {
		q.Abandon()
		return
	}

	f, err := os.OpenFile(q.path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err == nil {
		_, err = f.Write(data)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		q.Abandon()
	}
}

// Abandon empties the copy and keeps it empty.
func (q *QueueCopy) Abandon() {
	// Try Truncate first, because it works even if we are out of file descriptors. Otherwise create an empty file.
	if q.path != "" && !q.isAbandoned && os.Truncate(q.path, 0) != nil {
		setFlag(q.path, true)
	}
	q.isAbandoned = true
}

// Remove removes the copy, once its reports have been passed to Keep.
func (q *QueueCopy) Remove() {
	if q.path != "" {
		setFlag(q.path, false)
	}
}
