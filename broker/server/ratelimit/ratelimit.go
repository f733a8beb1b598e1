// Package ratelimit limits how fast one key, SSO user or address may send signed messages to a broker, because each one
// stays in the audit log. Every sender has a token bucket, and large messages count as several.
//
// It knows nothing of the policy: broker/server/allowance.go decides which limiter counts a message, and for whom.
package ratelimit

import (
	"cmp"
	"maps"
	"sync"

	"golang.org/x/time/rate"

	"pim-ssh/broker"
	"pim-ssh/broker/addrlimit"
	"pim-ssh/broker/statement"
)

// How fast one sender may submit statements. Every authentic one, refused or not, stays in the audit log, so no one may
// write there faster than people and busy hosts do.
const (
	defaultBurst = 600  // statements at once
	rateRefill   = 10   // statements a second
	maxSenders   = 8192 // unknown keys, or subjects, that are remembered; when there are more, all of them start again
	rateBytes    = 4096 // a payload counts as one statement more for each so many bytes
	rateSweep    = 3600 // seconds after which keys with a whole allowance are forgotten
)

// Weight is how many statements one counts as: hosts must not fill the brokers' disks with large reports. A policy
// counts as the largest other statement does, because few people can sign one.
func Weight(payload []byte) int {
	return 1 + min(len(payload), statement.MaxPayload)/rateBytes
}

// Sender is who has an allowance of statements, as a refusal names them.
type Sender string

// ForKey returns the sender that a key is.
func ForKey(key statement.Key) Sender { return Sender("the key " + key.Fingerprint()) }

// Limiter limits how fast each sender may send statements.
type Limiter struct {
	KeepAll bool       // forget none that has used something: there are only as many as people and hosts have
	Burst   int        // 0: defaultBurst
	Refill  rate.Limit // 0: rateRefill

	mu      sync.Mutex // guards the map, its buckets and sweptAt
	buckets map[Sender]*bucket
	sweptAt statement.Time
}

// ForNetworks returns a limiter whose senders are IPv6 /64 networks.
func ForNetworks() Limiter {
	return Limiter{Burst: addrlimit.NetworkFactor * defaultBurst, Refill: addrlimit.NetworkFactor * rateRefill}
}

// bucket has the statements that one key may still file. Its time never goes back: a rate.Limiter that is given an
// earlier time and then a later one refills twice for the seconds between them (golang/go#65508).
type bucket struct {
	tokens *rate.Limiter
	at     statement.Time
}

func (b *bucket) left(now statement.Time) float64 { return b.tokens.TokensAt(max(b.at, now).Std()) }

// Take counts a statement of this weight against the key, or refuses.
func (p *Limiter) Take(key Sender, now statement.Time, weight int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.buckets == nil || (!p.KeepAll && len(p.buckets) >= maxSenders) {
		p.buckets = map[Sender]*bucket{}
	}
	if now.Sub(p.sweptAt) > rateSweep {
		p.sweptAt = now
		maps.DeleteFunc(p.buckets, func(_ Sender, b *bucket) bool { return b.left(now) >= float64(b.tokens.Burst()) })
	}
	b := p.buckets[key]
	if b == nil {
		b = &bucket{tokens: rate.NewLimiter(cmp.Or(p.Refill, rateRefill), cmp.Or(p.Burst, defaultBurst))}
		p.buckets[key] = b
	}
	b.at = max(b.at, now)
	if !b.tokens.AllowN(b.at.Std(), weight) {
		return broker.Refusef(broker.Unavailable, "wait a minute", "%s has exceeded the rate limit for signed messages", key)
	}
	return nil
}

// Refund undoes Take. Reservation.Cancel would not do: it gives back less once the key has filed something later.
func (p *Limiter) Refund(key Sender, weight int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b := p.buckets[key]; b != nil {
		b.tokens.AllowN(b.at.Std(), -weight)
	}
}

// MostUsed returns how much of its allowance the busiest key has used, from 0 to 1.
func (p *Limiter) MostUsed(now statement.Time) (used float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range p.buckets {
		used = max(used, 1-b.left(now)/float64(b.tokens.Burst()))
	}
	return used
}
