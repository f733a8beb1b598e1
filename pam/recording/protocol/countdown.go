package protocol

import (
	"sync/atomic"
	"time"
)

// countdown is a timer that counts only the time in which this process could run. If the machine was frozen, the agent
// was frozen too, and has not been slow.
type countdown struct{ stopped atomic.Bool }

// countdownSteps is the number of steps in a countdown. However long the machine is frozen, only one step elapses.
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
