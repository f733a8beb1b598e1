package ledger

import (
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// pam/follow calls the methods in this file to decide when to fetch an identity provider's keys. At worst, a
// wrong answer delays a fetch.

// KeysAge returns how long ago an identity provider's cached keys were fetched. It measures that on both the wall clock
// and the boottime clock, and returns the larger. If there are no cached keys from the provider's current URL, it
// returns KeysLife, as if they had expired.
func (l *Ledger) KeysAge(name statement.IssuerName) time.Duration {
	m := l.clock.Moment()
	l.mu.RLock()
	defer l.mu.RUnlock()
	c, has := l.keyCopies[name]
	if !has || c.Set.From != l.chain.Current().Issuers[name].KeySource() {
		return KeysLife
	}
	return c.age(m)
}

// Waiting describes a grant proof that does not verify yet, but may after the next fetch of an identity provider's
// keys.
type Waiting struct {
	Grant  broker.GrantID
	Issuer statement.IssuerName
	Since  time.Duration // boottime at which this agent received the proof or loaded it from disk
	// Why the proof waits: true if this host lacks the provider's signing key, false if the proof is dated in the
	// future.
	LacksKey bool
}

// WaitingForKeys returns the grant proofs that may verify after the next fetch of an identity provider's keys, in no
// particular order. It omits those that have ended or expired.
func (l *Ledger) WaitingForKeys() (found []Waiting) {
	now := l.clock.Now()
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, h := range l.dossiers {
		if h.grant.awaits != "" && h.grant.Tombstone == nil && now < h.dossier.Span().Until {
			found = append(found, Waiting{h.grant.ID, h.grant.awaits, h.heldAt, !h.grant.isAhead})
		}
	}
	return found
}
