package ledger

import (
	"errors"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// An SSO user's grant is verified with the identity provider's public keys. Those keys are saved with the grant proof,
// and stay valid for that one grant, so the grant survives a key rotation. If this host lacks a required key, the grant
// gives no access, and is verified again after each fetch of the provider's keys.

// withKeptKeys returns a copy of the policy that also trusts the identity provider keys that were saved with one grant.
// It marks the keys as coming from the URL and CA that the policy now names for the provider. So they stay valid even
// if a revision has changed that URL or CA.
func withKeptKeys(chain policy.Chain, kept storage.ProviderKeys) policy.Chain {
	var sets []policy.KeySet
	for name, keys := range kept {
		sets = append(sets, policy.KeySet{From: chain.Current().Issuers[name].KeySource(), Keys: keys})
	}
	return chain.WithKeys(sets)
}

// proveWithCopies verifies a grant proof. For an identity provider's tokens, it first tries the keys that were saved
// with the proof (kept), and then the cached keys and those in the policy.
//
// A key that is saved with a grant stays valid for it. So a new key is added to the saved keys only if the grant
// verifies and is not dated in the future. Otherwise someone who stole the key could send a future-dated grant now, and
// use it long after the provider has withdrawn the key.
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

// proveSaved verifies a grant proof from disk, using the identity provider keys that were saved with it.
//
// Version 0.3.0 saved such keys even for proofs that were dated in the future, which is unsafe (see proveWithCopies).
// For those proofs, proveSaved ignores the keys and deletes them from disk.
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

// proveWaiting tries again to verify the refused grant proofs that depend on an identity provider's keys. It releases
// l.saving after each proof, so that a revocation need not wait until all are done.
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
