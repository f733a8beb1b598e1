package ledger

import (
	"cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// An end needs no proof, because it only takes access away. It counts in memory at once, is saved as a tombstone, and
// is never undone.

// EndLapsed notes for good that a grant's window is over, so that a clock that is set back does not open it again.
func (l *Ledger) EndLapsed(stem broker.Stem) error {
	l.mu.RLock()
	h := l.dossiers[stem]
	l.mu.RUnlock()
	if h == nil {
		return nil
	}
	return l.end(h, storage.EndedByLapse)
}

// RevokeAll ends every grant for good. It is for a host that would not hear of a revocation.
func (l *Ledger) RevokeAll(why string) { l.revoke(why, func(Grant) bool { return true }) }

// revoke ends the grants that fit and are not over yet. It calls fits with mu held.
func (l *Ledger) revoke(why string, fits func(Grant) bool) {
	now := l.clock.Now()
	found := map[broker.GrantID]*heldDossier{}
	l.mu.RLock()
	for _, h := range l.dossiers {
		if !h.grant.IsOver(now) && fits(h.grant) {
			found[h.grant.ID] = h
		}
	}
	l.mu.RUnlock()
	l.revokeEach(why, found)
}

func (l *Ledger) revokeEach(why string, grants map[broker.GrantID]*heldDossier) {
	for id, h := range grants {
		l.log.Warn("ending a grant early", "grant", id, "why", why)
		l.logIfInvalid(l.end(h, storage.EndedByRevoke))
	}
	l.changed.Set()
}

// end ends a grant for good, in memory first and then on disk. A second call changes nothing.
func (l *Ledger) end(h *heldDossier, how storage.EndedHow) error {
	l.mu.Lock()
	if h.grant.Tombstone != nil {
		l.mu.Unlock()
		return nil
	}
	request, t := h.dossier.Request.Hash(), storage.Tombstone{How: how, At: l.clock.Now(), Span: h.dossier.Span()}
	h.grant.Tombstone, h.grant.Unreported = &t, true
	l.tombstones[request] = t
	l.mu.Unlock()
	return l.saveTombstone(request, t)
}

// takeEnded accepts a broker's claim that a request has ended. It never refuses for lack of room: Prune makes room
// afterwards.
func (r *Receiver) takeEnded(request statement.Hash, t storage.Tombstone) error {
	l, stem := r.ledger, broker.StemOf(request)
	l.mu.Lock()
	h := l.dossiers[stem]
	if h != nil && h.grant.Tombstone == nil {
		l.mu.Unlock()
		defer l.changed.Set()
		return l.end(h, t.How) // the agent reports it, once nothing of the grant is left
	}
	if h != nil {
		t.Span = h.dossier.Span()
	}
	t.Span = cmp.Or(t.Span, broker.WidestSpan(cmp.Or(t.At, l.clock.Now())))
	old, wasKnown := l.tombstones[request]
	if wasKnown { // a span only widens: the broker that spoke first may have lied
		t = storage.Tombstone{How: old.How, At: old.At, Span: old.Span.Join(t.Span)}
	}
	l.tombstones[request] = t
	if len(l.tombstones) > l.config.Limits.Tombstones {
		l.changed.Set()
	}
	l.mu.Unlock()

	if t == old {
		return nil
	}
	err := l.saveTombstone(request, t)
	// A withdrawn request had no grant, so nobody waits for a report.
	if err == nil && !wasKnown && t.How != storage.EndedHow(broker.EndedByWithdraw) && r.reports.HasRoom() {
		r.reports.Ended(stem, t.How, 0, 0)
	}
	return err
}

func (l *Ledger) saveTombstone(request statement.Hash, t storage.Tombstone) error {
	l.saving.Lock()
	defer l.saving.Unlock()
	return l.spool.PutTombstone(request, t)
}

// MarkReported notes that the agent reports the end of a grant, and returns the grant as it was before. Until then its
// tombstone is not forgotten.
func (l *Ledger) MarkReported(stem broker.Stem) Grant {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.dossiers[stem]
	if h == nil {
		return Grant{}
	}
	before := h.grant
	h.grant.Unreported = false
	return before
}
