package storage

import (
	"errors"
	"sync"
	"time"
)

// ErrHung means that the disk has not answered in time. The call may still take effect later.
var ErrHung = errors.New("the disk is not responding")

// defaultPatience is how long a caller waits for the disk. It uses the real clock, because it measures a real disk.
const defaultPatience = time.Second

// Waiter limits how long callers wait for a disk. The zero value is ready for use.
//
// A system call cannot be cancelled, so one that takes too long continues in the background. Until it returns, new
// calls fail at once with ErrHung. A hung disk therefore causes only one delay, and blocked threads do not pile up.
type Waiter struct {
	Patience time.Duration // 0 means one second

	mu      sync.Mutex
	overdue int       // calls that timed out and are still running
	since   time.Time // when the first overdue call began
}

// Wait runs call in a goroutine and returns its result, or ErrHung after the timeout w.Patience. In that case call
// keeps running, so it must not write to variables that the caller uses. If an earlier call is still hung, Wait returns
// ErrHung at once, without running call.
func (w *Waiter) Wait[T any](call func() (T, error)) (T, error) {
	var none, result T
	if w.isOverdue() {
		return none, ErrHung
	}

	var err error
	var isDone, isAbandoned bool // guarded by mu
	began := time.Now()
	done := make(chan struct{})
	go func() {
		defer close(done)
		result, err = call()
		w.mu.Lock()
		defer w.mu.Unlock()
		isDone = true
		if isAbandoned {
			w.overdue--
		}
	}()

	patience := w.Patience
	if patience == 0 {
		patience = defaultPatience
	}
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if isDone {
		return result, err
	}
	w.overdue++
	if w.overdue == 1 {
		w.since = began
	}
	isAbandoned = true
	return none, ErrHung
}

// Do runs call with a timeout, like Wait, for a function that returns only an error.
func (w *Waiter) Do(call func() error) error {
	_, err := w.Wait(func() (struct{}, error) { return struct{}{}, call() })
	return err
}

func (w *Waiter) isOverdue() bool { return w.overdueFor() > 0 }

// overdueFor returns how long ago the first overdue call began, or 0 if no call is overdue.
func (w *Waiter) overdueFor() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.overdue == 0 {
		return 0
	}
	return time.Since(w.since)
}
