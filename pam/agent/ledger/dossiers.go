package ledger

import (
	"bytes"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/watch"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// takeDossier adds what a broker shows to what is known of the same request. A dossier that proves nothing yet is saved
// too: a policy revision that comes later may change that.
func (r *Receiver) takeDossier(d broker.Dossier) error {
	l, stem := r.ledger, d.Stem()
	if d.Ended != nil {
		t := storage.Tombstone{How: storage.HowEnded(d.Ended.How), At: d.Ended.At, Span: d.Span()}
		if err := r.takeEnded(d.Request.Hash(), t); err != nil {
			return err
		}
		// The tombstone ends the grant. With the end in it, the dossier would no longer prove whose grant it was, which
		// reports of what ran under it still need.
		if g, known := l.Lookup(stem); known && g.Refused == nil {
			return nil
		}
	}
	forgotten, err := l.addDossier(d)
	if forgotten && d.Ended == nil && !r.throttle.Recently("forgotten\x00"+string(stem), clock.LogPause) {
		const why = "the request is too old for this host to tell whether it has already ended: submit a new request"
		r.reports.Refused("pim-hostd", "", stem, why)
		l.log.Warn("grant cannot be used on this host", "grant", stem.Grant(), "why", why)
	}
	return err
}

// addDossier saves and proves a dossier, unless it may be of a request whose tombstone was forgotten.
func (l *Ledger) addDossier(d broker.Dossier) (forgotten bool, err error) {
	l.saving.Lock()
	defer l.saving.Unlock()
	if held, known := l.dossierOf(d.Stem()); known {
		if d, err = broker.Merge(held, d); err != nil {
			return false, nil // another request with the same stem: the first one stays
		}
		if had, has := encodeDossier(held), encodeDossier(d); bytes.Equal(had, has) || len(has) > watch.MaxFrame {
			return false, nil // nothing new, or larger than any frame of a broker
		}
	} else if l.forgotten.Covers(d.Span()) {
		return true, nil
	}
	return false, l.proveAndSave(d, true)
}

// proveAndSave proves a dossier, and holds it once it is saved with the keys that proved it. One that is not new is
// saved only if it proves a grant now. The caller holds saving.
func (l *Ledger) proveAndSave(d broker.Dossier, isNew bool) error {
	before, _ := l.Lookup(d.Stem())
	proved := l.proveWithCopies(d, before.kept) // without mu, so that answers do not wait for the signatures
	mustSave := isNew || proved.Refused == nil
	if mustSave {
		if err := l.spool.PutDossier(d, proved.kept); err != nil {
			return err
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.hold(d, proved)
	if mustSave {
		h.loggedReason = ""
	}
	l.logIfRefused(h)
	l.changed.Set()
	return nil
}

func (l *Ledger) dossierOf(stem broker.Stem) (d broker.Dossier, known bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if h := l.dossiers[stem]; h != nil {
		return h.dossier, true
	}
	return broker.Dossier{}, false
}

// encodeDossier returns a dossier as the spool saves it.
func encodeDossier(d broker.Dossier) []byte {
	data, _ := json.Marshal(d) // no error: it was read from JSON
	return data
}
