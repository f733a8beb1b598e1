package protocol

import (
	"sync/atomic"
	"time"
)

// countdown is a timer that ignores time during which the machine was frozen, as a paused VM is. The agent could not
// answer during that time either, so it must not cause a timeout.
type countdown struct{ stopped atomic.Bool }

// countdownSteps is the number of short, consecutive timers that a countdown is split into. However long the machine is
// frozen, only the current timer expires, so the countdown loses at most one step.
const countdownSteps = 10

func startCountdown(limit time.Duration, expire func()) *countdown {
	c := new(countdown)
	var step func(left int)
	step = func(left int) {
		switch {
		case c.stopped.Load():
		case left == 0:
			expire()
		default:
			time.AfterFunc(limit/countdownSteps, func() { step(left - 1) })
		}
	}
	step(countdownSteps)
	return c
}

func (c *countdown) stop() { c.stopped.Store(true) }
