package ledger

import (
	"bytes"
	"encoding/json/v2"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// takeDossier merges a grant proof from a broker with what this host has for the same request. It also saves one that
// does not verify yet, because a later policy revision may change that.
func (r *Receiver) takeDossier(d broker.Dossier) error {
	l := r.ledger
	stem := d.Stem()
	if d.Ended != nil {
		t := storage.Tombstone{How: storage.HowEnded(d.Ended.How), At: d.Ended.At, Span: d.Span()}
		if err := r.takeEnded(d.Request.Hash(), t); err != nil {
			return err
		}
		// Keep the stored proof as it is; takeEnded has already ended the grant. Merging in the notice of the end would
		// make the proof fail verification. The ledger would then lose the user's name, which it still needs for
		// reports about the grant's sessions.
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

// addDossier verifies and saves a grant proof.
//
// The ledger eventually deletes its records of ended requests, and keeps only their time spans in l.forgotten. A new
// proof that falls within such a span is ignored, and the result "forgotten" is true. Otherwise a broker could revive
// an ended grant by sending its proof again.
func (l *Ledger) addDossier(d broker.Dossier) (forgotten bool, err error) {
	l.saving.Lock()
	defer l.saving.Unlock()
	if held, known := l.dossierOf(d.Stem()); known {
		if d, err = broker.Merge(held, d); err != nil {
			return false, nil // a different request has the same ID; keep the request that arrived first
		}
		had := encodeDossier(held)
		has := encodeDossier(d)
		if bytes.Equal(had, has) || len(has) > watch.MaxFrame {
			// Keep the stored proof unchanged. The merged proof is either the same, or larger than any message that a
			// broker may send.
			return false, nil
		}
	} else if l.forgotten.Covers(d.Span()) {
		return true, nil
	}
	return false, l.proveAndSave(d, true)
}

// proveAndSave verifies a grant proof, saves it to disk, and only then updates the ledger in memory. If verification
// used an identity provider's keys, those are saved too.
//
// Set isNew if the proof has just arrived or changed; it is then saved even if it does not verify. The caller holds
// l.saving.
func (l *Ledger) proveAndSave(d broker.Dossier, isNew bool) error {
	before, _ := l.Lookup(d.Stem())
	proved := l.proveWithCopies(d, before.kept) // l.mu is not held, so that logins and sudo do not wait for the signature checks
	if before.Stem == "" || before.Refused != nil {
		l.DelayLogins(proved)
	}

	mustSave := isNew || proved.Refused == nil
	if mustSave {
		if err := l.agentDir.PutDossier(d, proved.kept); err != nil {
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

// encodeDossier returns a grant proof as JSON.
func encodeDossier(d broker.Dossier) []byte {
	data, _ := json.Marshal(d) // cannot fail, because the proof was decoded from JSON
	return data
}
