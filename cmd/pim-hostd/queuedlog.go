package main

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"pim-ssh/pam/storage"
)

// This file keeps logging from blocking the agent. If journald's disk hangs, journald stops reading its socket, and
// writes to that socket eventually block. So the agent waits only briefly for each line, and queues later lines in
// memory until journald recovers.

const (
	logPatience = 250 * time.Millisecond
	// maxQueuedLines is how many lines may wait. Alerts may fill the queue to twice this, so that a flood of other
	// lines cannot displace them.
	maxQueuedLines = 4096
)

// queuedLog is a slog.Handler that never waits long for the one it wraps.
type queuedLog struct {
	slog.Handler
	queue *logQueue
}

type logQueue struct {
	journal storage.Waiter
	writing sync.Mutex // keeps the lines in order

	mu      sync.Mutex // guards the fields below
	lines   []func()
	dropped int
}

func withQueue(log *slog.Logger) *slog.Logger {
	return slog.New(queuedLog{log.Handler(), &logQueue{journal: storage.Waiter{Patience: logPatience}}})
}

// WithAttrs returns a handler that shares the queue.
func (h queuedLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return queuedLog{h.Handler.WithAttrs(attrs), h.queue}
}

// WithGroup returns a handler that shares the queue.
func (h queuedLog) WithGroup(name string) slog.Handler {
	return queuedLog{h.Handler.WithGroup(name), h.queue}
}

// Handle queues a log line and waits for it to be written. If journald is stuck, it returns early and the line stays
// queued.
func (h queuedLog) Handle(ctx context.Context, r slog.Record) error {
	q := h.queue
	line := r.Clone()
	q.mu.Lock()
	if len(q.lines) < maxQueuedLines || (r.Level > slog.LevelError && len(q.lines) < 2*maxQueuedLines) {
		q.lines = append(q.lines, func() { _ = h.Handler.Handle(ctx, line) }) // a failure to log cannot itself be logged
	} else {
		q.dropped++
	}
	q.mu.Unlock()
	return q.journal.Do(func() error { h.writeAll(); return nil })
}

func (h queuedLog) writeAll() {
	q := h.queue
	q.writing.Lock()
	defer q.writing.Unlock()
	for {
		q.mu.Lock()
		lines := q.lines
		dropped := q.dropped
		q.lines = nil
		q.dropped = 0
		q.mu.Unlock()
		if len(lines) == 0 {
			return
		}
		for _, write := range lines {
			write()
		}
		if dropped > 0 {
			slog.New(h.Handler).Error("dropped log lines because the journal was not responding", "lines", dropped)
		}
	}
}
