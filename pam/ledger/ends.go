package ledger

import (
	"cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/spool"
)

// TakeEnded accepts a broker's word that a request has ended. It needs no proof, because an end only takes access
// away. It never refuses for lack of room: Forget makes room afterwards.
func (s *Store) TakeEnded(request statement.Hash, t spool.Tombstone) error {
	stem := broker.StemOf(request)
	s.Ledger.Lock()
	e, known := s.Ledger.Entries[stem]
	if known && e.Ended == nil {
		s.Ledger.Unlock()
		defer s.Wake.Set()
		return s.EndForGood(e, t.How)
	}
	if known {
		t.Span = e.Dossier.Span()
	}
	t.Span = cmp.Or(t.Span, broker.WidestSpan(cmp.Or(t.At, s.Clock.Now())))
	old, recorded := s.Ledger.Ended[request]
	if recorded { // a span only widens: the broker that spoke first may have lied
		t = spool.Tombstone{How: old.How, At: old.At, Span: old.Span.Join(t.Span)}
	}
	s.Ledger.Ended[request] = t
	if len(s.Ledger.Ended) > s.MaxEnds {
		s.Wake.Set()
	}
	s.Ledger.Unlock()
	if t == old && s.Spool.Has(spool.TombstoneDir, request.String()+".json") {
		return nil
	}
	err := s.WriteTombstone(request, t)
	// a withdrawn request had no grant, so nobody waits for a report
	if err == nil && !recorded && t.How != spool.EndedHow(broker.EndedByWithdraw) && s.Reports.HasRoom() {
		s.Reports.Ended(stem, t.How, 0, 0)
	}
	return err
}

// IsForgotten reports whether a dossier that this host does not hold may be of a request whose tombstone was deleted.
// The caller then drops it. The caller holds the spool's lock until the dossier is in the ledger.
func (s *Store) IsForgotten(d broker.Dossier) bool {
	if !s.forgotten.Covers(d.Span()) {
		return false
	}
	if d.Ended == nil && !s.Throttle.Recently("forgotten\x00"+string(d.Stem()), clock.LogPause) {
		s.Reports.Refused("pim-hostd", "", d.Stem(), whyForgotten)
		s.Log.Warn("dossier opens nothing", "grant", d.Stem().Grant(), "why", whyForgotten)
	}
	return true
}

const whyForgotten = "the request is older than ended ones that this host has forgotten: ask again"
