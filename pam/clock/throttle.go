package clock

import (
	"sync"
	"time"
)

// LogPause is the minimum time before the same message is logged again.
const LogPause = 5 * time.Minute

// maxKeys bounds the size of a Throttle, which forgets all keys when it is full.
const maxKeys = 1024

// Throttle keeps something that happens again and again from being logged or reported each time.
type Throttle struct {
	boot func() time.Duration

	mu   sync.Mutex               // guards the map below
	last map[string]time.Duration // boottime at which Recently last returned false for each key
}

// NewThrottle makes a Throttle that has seen no key.
func NewThrottle(c Clock) *Throttle { return &Throttle{boot: c.Boot, last: map[string]time.Duration{}} }

// Recently reports whether the event named by key should be suppressed as a repeat. It returns false the first time,
// and then true until the duration "pause" has passed, when the cycle starts again.
func (t *Throttle) Recently(key string, pause time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.boot()
	if last, seen := t.last[key]; seen && now-last < pause {
		return true
	}
	if len(t.last) >= maxKeys {
		clear(t.last)
	}
	t.last[key] = now
	return false
}
