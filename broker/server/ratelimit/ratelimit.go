// Package ratelimit limits how fast signed messages may be sent to a broker, because they stay in the audit log. Each
// Sender has a token bucket, and large messages count as several. A Sender is a key, an SSO user, a workload identity
// or an address. It can also be a group that shares one bucket, such as an IPv6 /64, or the users of an identity
// provider who have neither access in the policy nor open requests.
//
// The package does not read the policy: package server decides which limiter counts a message, and for whom (see
// allowanceOf).
package ratelimit

import (
	"cmp"
	"sync"

	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/time/rate"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/addrlimit"
	"pim-ssh/broker/statement"
)

// Limits on how fast one sender may submit signed messages. Every authentic message stays in the audit log, even if it
// is refused, so the limits allow only what users and busy hosts need.
const (
	defaultBurst = 600  // messages in one burst
	rateRefill   = 10   // messages per second
	rateBytes    = 4096 // every rateBytes bytes of payload count as one extra message
)

// maxSenders is how many senders a Limiter tracks, which is more than the keys of a large company's users and hosts.
// Beyond that, it forgets the sender that has been quiet for longest.
const maxSenders = 32768

// Weight returns how many rate limit tokens a message costs. Large messages cost more, so that hosts cannot fill the
// brokers' disks with reports.
//
// Bytes beyond statement.MaxPayload cost nothing extra. Only policy revisions can be that large, and few users can sign
// those.
func Weight(payload []byte) int {
	return 1 + min(len(payload), statement.MaxPayload)/rateBytes
}

// Sender identifies the owner of a token bucket. Its text appears in error messages.
type Sender string

// ForKey returns the Sender for a signing key.
func ForKey(key statement.Key) Sender { return Sender("the key " + key.Fingerprint()) }

// Limiter limits how fast each sender may send statements.
type Limiter struct {
	Burst  int        // 0 means defaultBurst
	Refill rate.Limit // 0 means rateRefill

	mu    sync.Mutex // guards table and its buckets
	table *lru.Cache[Sender, *bucket]
}

// buckets returns the table, and creates it at first use. The caller holds mu.
func (p *Limiter) buckets() *lru.Cache[Sender, *bucket] {
	if p.table == nil {
		p.table, _ = lru.New[Sender, *bucket](maxSenders) // fails only if the size is not positive
	}
	return p.table
}

// ForNetworks returns a limiter whose senders are IPv6 /64 networks.
func ForNetworks() Limiter {
	return Limiter{Burst: addrlimit.NetworkFactor * defaultBurst, Refill: addrlimit.NetworkFactor * rateRefill}
}

// bucket is one sender's token bucket. Its time never goes backwards, because a rate.Limiter that is given an earlier
// time and then a later one refills twice for the seconds between them (golang/go#65508).
type bucket struct {
	tokens *rate.Limiter
	at     statement.Time
}

// Take removes the given number of tokens from the sender's bucket, or returns an error if it has too few.
func (p *Limiter) Take(key Sender, now statement.Time, weight int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	b, isKnown := p.buckets().Get(key)
	if !isKnown {
		b = &bucket{tokens: rate.NewLimiter(cmp.Or(p.Refill, rateRefill), cmp.Or(p.Burst, defaultBurst))}
		p.buckets().Add(key, b)
	}
	b.at = max(b.at, now)
	if !b.tokens.AllowN(b.at.Std(), weight) {
		return broker.Refusef(broker.Unavailable, "wait a minute", "%s has exceeded the rate limit for signed messages", key)
	}
	return nil
}

// Refund gives back the tokens that Take removed, by taking a negative number of tokens. The rate package's
// Reservation.Cancel would not work here: it gives back fewer tokens if the sender has taken more in the meantime.
func (p *Limiter) Refund(key Sender, weight int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b, isKnown := p.buckets().Peek(key); isKnown {
		b.tokens.AllowN(b.at.Std(), -weight)
	}
}

// MostUsed returns how close the busiest sender is to its rate limit, from 0 (idle) to 1 (at the limit).
func (p *Limiter) MostUsed(now statement.Time) (used float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range p.buckets().Values() {
		used = max(used, 1-b.tokens.TokensAt(max(b.at, now).Std())/float64(b.tokens.Burst()))
	}
	return used
}
