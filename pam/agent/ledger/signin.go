package ledger

import (
	"errors"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/idtoken"
	"pim-ssh/broker/idtoken/claims"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// The identity provider's keys that verified a grant are saved with its proof. They stay valid for that grant alone, so
// a key rotation does not end it. A proof whose key this host lacks gives no access, and is retried after each fetch.

// withKeptKeys returns the policy plus the identity provider keys that were saved with one grant. It labels them with
// the provider's current URL and CA, so that they stay valid if a revision changes those.
func withKeptKeys(chain policy.Chain, kept storage.ProviderKeys) policy.Chain {
	var sets []policy.KeySet
	for name, keys := range kept {
		sets = append(sets, policy.KeySet{From: chain.Current().Issuers[name].KeySource(), Keys: keys})
	}
	return chain.WithKeys(sets)
}

// proveWithCopies verifies a grant proof. If the identity provider keys that were saved with the proof (kept) are not
// enough, it also tries the cached keys and those in the policy.
//
// An extra key is saved with the grant only if the grant verifies and is not dated in the future. Otherwise someone
// with a stolen key could send a future-dated grant now, and it would still work long after the provider has withdrawn
// the key.
func (l *Ledger) proveWithCopies(d broker.Dossier, kept storage.ProviderKeys) Grant {
	chain := l.Chain()
	host := l.Host()
	if len(chain.Current().Issuers) == 0 {
		return prove(chain, d, kept, host)
	}

	withFreshKeys := chain.WithKeys(l.freshKeys())
	keys := storage.ProviderKeys{}
	maps.Copy(keys, kept)
	var lacks, copied statement.IssuerName
	for _, s := range broker.SignInsOf(d) {
		key, err := claims.KeyOfToken(withKeptKeys(chain, kept), s)
		if err != nil {
			key, err = claims.KeyOfToken(withFreshKeys, s)
			if err == nil {
				copied = s.Issuer
			}
		}
		if err == nil && !slices.Contains(keys[s.Issuer], key) {
			keys[s.Issuer] = append(slices.Clip(keys[s.Issuer]), key)
		}
		if errors.Is(err, idtoken.ErrNoKey) && chain.Current().Issuers[s.Issuer].KeysURL != "" {
			lacks = s.Issuer
		}
	}

	g := prove(chain, d, keys, host)
	switch {
	case g.Refused != nil:
		g.kept = kept
		g.awaits = lacks
	case g.Newest > l.clock.Now().Add(broker.MaxAhead):
		ahead := broker.Refuse(broker.Denied, "grant-future", g.ID, g.Newest)
		g = prove(chain, d, kept, host)
		if g.Refused != nil {
			g.Refused = ahead
			g.awaits = copied // makes the ledger retry the proof later, because this host's clock may just be behind
			g.isAhead = true
		}
	}
	return g
}

// proveSaved verifies a grant proof from disk, using the identity provider keys that were saved with it. A proof that
// is dated in the future must have no saved keys (see proveWithCopies). Version 0.3.0 did save them, so proveSaved
// deletes them, on disk too.
func (l *Ledger) proveSaved(saved storage.Contents, stem broker.Stem) Grant {
	d := saved.Dossiers[stem]
	host := saved.Enrolment.Host
	g := prove(saved.Chain, d, saved.ProviderKeys[stem], host)
	var request statement.Request
	_ = statement.DecodeStrict(d.Request.Payload, &request) // an invalid request cannot prove a grant anyway

	date := max(g.Newest, request.Created) // a proof that does not verify yet has only the request's date
	latest := max(l.clock.Now(), saved.NewestTime).Add(broker.MaxAhead)
	if len(g.kept) == 0 || date <= latest {
		return g
	}
	l.logIfInvalid(l.agentDir.PutDossier(d, nil))
	return prove(saved.Chain, d, nil, host)
}

// proveWaiting retries the refused grant proofs that depend on an identity provider's keys. It takes the lock for one
// at a time, so that a revocation does not wait for all of them.
func (l *Ledger) proveWaiting() {
	if len(l.Chain().Current().Issuers) == 0 {
		return
	}
	for _, stem := range l.Stems() {
		l.saving.Lock()
		g, _ := l.Lookup(stem)
		mayProve := g.Refused != nil && g.Refused != errNotInAgentDir && g.Tombstone == nil
		d, known := l.dossierOf(stem)
		if known && mayProve && len(broker.SignInsOf(d)) > 0 {
			l.logIfInvalid(l.proveAndSave(d, false))
		}
		l.saving.Unlock()
	}
}
