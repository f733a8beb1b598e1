package ledger

import (
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// pam/uplink/follow calls the methods in this file to decide when to fetch an identity provider's keys. At worst, a
// wrong answer delays a fetch.

// KeysAge returns the age of an identity provider's cached keys, by whichever clock makes them older. It returns
// KeysLife if no keys from the URL in the policy are cached.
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
	Grant    broker.GrantID
	Issuer   statement.IssuerName
	Since    time.Duration // boottime at which this agent received the proof or loaded it from disk
	LacksKey bool          // true if the provider's key is missing; false if the proof is only dated in the future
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
