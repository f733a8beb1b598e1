package server

import (
	"maps"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// How fast one key may file statements. Every authentic one, refused or not, stays in the log for ever, so nobody may
// write there faster than people and busy hosts do.
const (
	rateBurst  = 600  // statements at once
	rateRefill = 10   // statements a second
	rateKeys   = 8192 // unknown keys that are remembered; when there are more, all of them start again
	rateBytes  = 4096 // a payload counts as one statement more for each so many bytes
	sweepEvery = 3600 // seconds after which keys with a whole allowance are forgotten
)

// weight is how many statements one counts as: hosts must not fill the brokers' disks with large reports. A policy
// counts as the largest other statement does, because few people can sign one.
func weight(payload []byte) int64 {
	return 1 + int64(min(len(payload), statement.MaxPayload))/rateBytes
}

// rateLimiter limits how fast each key may file statements.
type rateLimiter struct {
	mu      sync.Mutex
	keepAll bool // forget none that has used something: there are only as many as people and hosts have
	left    map[statement.Key]allowance
	sweptAt statement.Time
}

// allowance is how many statements a key may still file, as of a time.
type allowance struct {
	left int64
	at   statement.Time
}

// refilled returns the allowance at a later time.
func (a allowance) refilled(now statement.Time) allowance {
	if now <= a.at {
		return a
	}
	return allowance{min(rateBurst, a.left+int64(now-a.at)*rateRefill), now}
}

// take counts a statement of this weight against the key, or refuses.
func (p *rateLimiter) take(key statement.Key, now statement.Time, weight int64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.left == nil || !p.keepAll && len(p.left) >= rateKeys {
		p.left = map[statement.Key]allowance{}
	}
	if now.Sub(p.sweptAt) > sweepEvery {
		p.sweptAt = now
		maps.DeleteFunc(p.left, func(_ statement.Key, a allowance) bool { return a.refilled(now).left == rateBurst })
	}
	has, known := p.left[key]
	if !known {
		has = allowance{rateBurst, now}
	}
	if has = has.refilled(now); has.left < weight {
		return broker.Refusef(broker.Unavailable, "wait a minute", "the key %s has filed too much at once",
			key.Fingerprint())
	}
	has.left -= weight
	p.left[key] = has
	return nil
}

// refund undoes take.
func (p *rateLimiter) refund(key statement.Key, weight int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if has, known := p.left[key]; known {
		has.left = min(rateBurst, has.left+weight)
		p.left[key] = has
	}
}

// mostUsed returns how much of its allowance the busiest key has used, from 0 to 1.
func (p *rateLimiter) mostUsed(now statement.Time) (used float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, has := range p.left {
		used = max(used, 1-float64(has.refilled(now).left)/rateBurst)
	}
	return used
}
