package clock

import (
	"sync"
	"time"
)

// LogPause is how long the same line is not logged again.
const LogPause = 5 * time.Minute

// maxKeys bounds a Throttle: beyond it, it starts over.
const maxKeys = 1024

// Throttle keeps something that happens again and again from being logged or reported each time.
type Throttle struct {
	boot func() time.Duration

	mu   sync.Mutex               // guards last
	last map[string]time.Duration // boottime at which each key last counted
}

// NewThrottle makes a Throttle that has seen no key.
func NewThrottle(c Clock) *Throttle { return &Throttle{boot: c.Boot, last: map[string]time.Duration{}} }

// Recently reports whether the key has counted within the pause. If not, it counts now.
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
