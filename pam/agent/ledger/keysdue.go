package ledger

import (
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// pam/uplink/follow reads these to decide when to fetch an identity provider's keys. They can only delay a fetch.

// KeysAge returns the age of the copy of an issuer's keys, by the clock that makes it older. Without a copy from the
// address in the policy it returns KeysLife.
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

// Waiting is a dossier that proves no grant, and that the next fetch of an issuer's keys may help.
type Waiting struct {
	Grant    broker.GrantID
	Issuer   statement.IssuerName
	Since    time.Duration // boottime
	LacksKey bool          // else it is dated ahead
}

// WaitingForKeys returns the dossiers that wait and whose windows may still come, in no order.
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
