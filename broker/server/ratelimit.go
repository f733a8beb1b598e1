package server

import (
	"cmp"
	"context"
	"maps"
	"sync"

	"golang.org/x/time/rate"

	"pim-ssh/broker"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
)

// How fast one key may file statements. Every authentic one, refused or not, stays in the log for ever, so nobody may
// write there faster than people and busy hosts do.
const (
	rateBurst  = 600  // statements at once
	rateRefill = 10   // statements a second
	rateKeys   = 8192 // unknown keys, or subjects, that are remembered; when there are more, all of them start again
	rateBytes  = 4096 // a payload counts as one statement more for each so many bytes
	rateSweep  = 3600 // seconds after which keys with a whole allowance are forgotten
)

// How fast the record takes the refusals of sign-ins that have no rights or are blocked: about 6 MB of statements a day.
const (
	refusalBurst  = 60
	refusalRefill = 1.0 / 60 // a second
)

// weight is how many statements one counts as: hosts must not fill the brokers' disks with large reports. A policy
// counts as the largest other statement does, because few people can sign one.
func weight(payload []byte) int {
	return 1 + min(len(payload), statement.MaxPayload)/rateBytes
}

// filer is who has an allowance of statements, as a refusal names them.
type filer string

func keyFiler(key statement.Key) filer { return filer("the key " + key.Fingerprint()) }

// allowanceOf returns the limiter that counts a statement of a key, and for whom. A new key costs somebody who signs in
// nothing, so their allowance is their subject's or machine's. Those to whom the policy gives nothing can only be
// refused, and share one: a directory may have very many.
func (s *Server) allowanceOf(state *fsm.State, command fsm.Command, key statement.Key,
	signer fsm.Signer) (*rateLimiter, filer) {
	doc, ends := state.Chain().Current(), command.DiskRoom() == fsm.RoomLeast
	_, isPerson := doc.KeyOrPasskeyOwner(key)
	_, isHost := state.HostOf(key)
	switch {
	case !signer.Listed() && !signer.HasRights(doc) && !state.HasOpenRequests(signer):
		return &s.signedIn, filer("the group of all users from " + signer.SignIn.Issuer + " who have no access in the policy")
	case !signer.Listed() && ends:
		return &s.signedInEnds, filer(signer.Holder())
	case !signer.Listed():
		return &s.signedIn, filer(signer.Holder())
	case isPerson && ends:
		return &s.endKeys, keyFiler(key)
	case isPerson || isHost:
		return &s.knownKeys, keyFiler(key)
	default:
		return &s.unknownKeys, keyFiler(key)
	}
}

// refusalFiler returns for whom the refusals of a sign-in without rights, or of a blocked one, are counted; "" for any
// other signer. A blocked one counts apart, so that others cannot keep its use out of the record.
func refusalFiler(state *fsm.State, signer fsm.Signer) filer {
	switch {
	case state.CheckSubjectNotBlocked(signer) != nil:
		return filer(signer.Holder())
	case !signer.HasRights(state.Chain().Current()):
		return filer(signer.SignIn.Issuer + " without rights")
	}
	return ""
}

// refuseUnrecorded returns the refusal that the cluster would give, if the record has had enough of those from this
// filer. Otherwise the cluster decides.
func (s *Server) refuseUnrecorded(ctx context.Context, who filer, command fsm.Command) error {
	if who == "" {
		return nil
	}
	return s.readState(ctx, func(state *fsm.State) error {
		decided, refusal := fsm.Preview(state, command.WithRulesOf(state))
		if refusal == nil || len(decided.Events) > 0 && s.refusals.take(who, s.now(), weight(command.Proof.Payload)) == nil {
			return nil
		}
		return refusal
	})
}

// rateLimiter limits how fast each filer may file statements.
type rateLimiter struct {
	keepAll bool       // forget none that has used something: there are only as many as people and hosts have
	burst   int        // 0: rateBurst
	refill  rate.Limit // 0: rateRefill

	mu      sync.Mutex // guards the map, its buckets and sweptAt
	buckets map[filer]*bucket
	sweptAt statement.Time
}

// bucket has the statements that one key may still file. Its time never goes back: a rate.Limiter that is given an
// earlier time and then a later one refills twice for the seconds between them (golang/go#65508).
type bucket struct {
	tokens *rate.Limiter
	at     statement.Time
}

func (b *bucket) left(now statement.Time) float64 { return b.tokens.TokensAt(max(b.at, now).Std()) }

// take counts a statement of this weight against the key, or refuses.
func (p *rateLimiter) take(key filer, now statement.Time, weight int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.buckets == nil || !p.keepAll && len(p.buckets) >= rateKeys {
		p.buckets = map[filer]*bucket{}
	}
	if now.Sub(p.sweptAt) > rateSweep {
		p.sweptAt = now
		maps.DeleteFunc(p.buckets, func(_ filer, b *bucket) bool { return b.left(now) >= float64(b.tokens.Burst()) })
	}
	b := p.buckets[key]
	if b == nil {
		b = &bucket{tokens: rate.NewLimiter(cmp.Or(p.refill, rateRefill), cmp.Or(p.burst, rateBurst))}
		p.buckets[key] = b
	}
	if b.at = max(b.at, now); !b.tokens.AllowN(b.at.Std(), weight) {
		return broker.Refusef(broker.Unavailable, "wait a minute", "%s has exceeded the rate limit for signed messages", key)
	}
	return nil
}

// refund undoes take. Reservation.Cancel would not do: it gives back less once the key has filed something later.
func (p *rateLimiter) refund(key filer, weight int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b := p.buckets[key]; b != nil {
		b.tokens.AllowN(b.at.Std(), -weight)
	}
}

// mostUsed returns how much of its allowance the busiest key has used, from 0 to 1.
func (p *rateLimiter) mostUsed(now statement.Time) (used float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range p.buckets {
		used = max(used, 1-b.left(now)/float64(b.tokens.Burst()))
	}
	return used
}
