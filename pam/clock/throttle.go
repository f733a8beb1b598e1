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

// Recently reports whether the key was let through less than pause ago. If not, it starts a new pause for the key and
// returns false.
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
