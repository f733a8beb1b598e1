package ledger

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// Grant is what the ledger knew about one request when it was asked. Whether it may start something is decided with a
// Snapshot.
type Grant struct {
	broker.Grant                    // as it applies to this host; beside ID and Stem, it counts only if Refused is nil
	Certified    statement.Time     // the end of its certificates; later than Until if an eligibility ends sooner here
	Refused      error              // why its dossier proves no grant under the policy in force
	Tombstone    *storage.Tombstone // how it ended; set once and never changed
	Unreported   bool               // it ended since this agent started, and MarkReported was not called yet

	Claim          *broker.Grant // the grant with the account that a token claims; nil if none does. See account.go.
	IsClaimChecked bool          // SetAccount was called for it

	signers []statement.Key // of its statements, if it is proved; see CheckSigners

	// See signin.go.
	kept    storage.ProviderKeys // that proved it
	awaits  statement.IssuerName // it is refused, and this issuer's keys may change that
	isAhead bool                 // it has the keys, and is dated ahead
}

// heldDossier is a dossier that this host received, and what it proves. The ledger's mu guards it.
type heldDossier struct {
	dossier broker.Dossier
	grant   Grant
	heldAt  time.Duration // boottime at which this agent first held it

	loggedReason string // why it opens nothing, as last logged
}

// prove is the only way from a dossier to a grant. When the policy changes, every dossier is proved again.
func prove(chain policy.Chain, d broker.Dossier, kept storage.ProviderKeys, host broker.Host) Grant {
	whole, err := broker.Prove(withKeptKeys(chain, kept), d)
	g := Grant{Grant: whole.On(host), Certified: whole.Until, Refused: err, kept: kept}
	g.Stem, g.ID = d.Stem(), d.Stem().Grant()
	if err == nil {
		g.signers = broker.SignersOf(d)
	}
	return g.withoutClaimedAccount(chain.Current())
}

// hold puts a dossier into the ledger with what it proves. A grant that has ended stays ended. The caller holds mu.
func (l *Ledger) hold(d broker.Dossier, proved Grant) *heldDossier {
	h := l.dossiers[proved.Stem]
	if h == nil {
		h = &heldDossier{heldAt: l.clock.Boot()}
		l.dossiers[proved.Stem] = h
	}
	proved.Tombstone, proved.Unreported = h.grant.Tombstone, h.grant.Unreported
	if t, ended := l.tombstones[d.Request.Hash()]; ended && proved.Tombstone == nil {
		proved.Tombstone = &t
	}
	h.dossier, h.grant = d, proved.withAccountOf(h.grant)
	return h
}

// IsOver reports whether nothing may ever start under the grant again.
func (g Grant) IsOver(now statement.Time) bool {
	return g.Tombstone != nil || g.Refused == nil && now >= g.Until
}

// EndedEarly reports whether the grant ended in another way than by the end of its window.
func (g Grant) EndedEarly() bool {
	return g.Tombstone != nil && g.Tombstone.How != storage.EndedByLapse
}

// IsExtensionOf reports whether the grant continues another without a gap. It is also true for an extension that has
// lapsed, because a third grant may extend it in turn.
func (g Grant) IsExtensionOf(earlier broker.Grant, host broker.Host) bool {
	return g.Refused == nil && !g.EndedEarly() && g.Extends == earlier.ID &&
		SameHolder(g.Grant, earlier) && g.Role == earlier.Role &&
		g.From <= earlier.Until && g.Until > earlier.Until && hostverify.CheckHost(g.Grant, host) == nil
}

// SameHolder reports whether what one grant started may use another. On a provider's word that takes the same key: the
// provider can sign in under anybody's name and subject, and all jobs of a machine have one name.
func SameHolder(a, b broker.Grant) bool {
	if a.SignIn.ProvidersWord() && b.SignIn.ProvidersWord() {
		return a.Person == b.Person && a.SignIn.Key == b.SignIn.Key
	}
	return a.Person == b.Person && !a.SignIn.ProvidersWord() && !b.SignIn.ProvidersWord()
}

// Stems returns the stems of all dossiers that the ledger holds, sorted.
func (l *Ledger) Stems() []broker.Stem {
	l.mu.RLock()
	stems := slices.Collect(maps.Keys(l.dossiers))
	l.mu.RUnlock()
	slices.Sort(stems)
	return stems
}

// Lookup returns what is known about a request, also if it is refused or has ended.
func (l *Ledger) Lookup(stem broker.Stem) (g Grant, known bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if h := l.dossiers[stem]; h != nil {
		return h.grant, true
	}
	return Grant{}, false
}

// Proved returns a grant that is proved and has not ended, or an error that says why it opens nothing.
func (l *Ledger) Proved(stem broker.Stem) (Grant, error) {
	g, known := l.Lookup(stem)
	switch {
	case !known:
		return Grant{}, unknownGrant(stem)
	case g.Tombstone != nil:
		return Grant{}, fmt.Errorf("grant %s has ended (%s)", g.ID, g.Tombstone.How)
	case g.awaits != "" && !g.isAhead:
		l.mu.RLock()
		defer l.mu.RUnlock()
		return Grant{}, fmt.Errorf("grant %s: %w", g.ID, l.whyWaiting(g.awaits))
	case g.Refused != nil:
		return Grant{}, fmt.Errorf("grant %s: %w", g.ID, g.Refused)
	}
	return g, nil
}

// Find returns the grants that are proved, have not ended and fit, those that end first in front. fits is called under
// the ledger's lock, and must not call the ledger.
func (l *Ledger) Find(fits func(broker.Grant) bool) []Grant {
	l.mu.RLock()
	defer l.mu.RUnlock()
	var found []Grant
	for _, h := range l.dossiers {
		if h.grant.Refused == nil && h.grant.Tombstone == nil && fits(h.grant.Grant) {
			found = append(found, h.grant)
		}
	}
	return sortedByEnd(found)
}

// FindAmong is Find among a few stems. It takes no longer when the ledger holds ten thousand other grants.
func (l *Ledger) FindAmong(stems []broker.Stem, fits func(broker.Grant) bool) []Grant {
	var found []Grant
	for _, stem := range stems {
		if g, known := l.Lookup(stem); known && g.Refused == nil && g.Tombstone == nil && fits(g.Grant) {
			found = append(found, g)
		}
	}
	return sortedByEnd(found)
}

func sortedByEnd(grants []Grant) []Grant {
	slices.SortFunc(grants, func(a, b Grant) int { return cmp.Or(cmp.Compare(a.Until, b.Until), cmp.Compare(a.Stem, b.Stem)) })
	return grants
}

// Extensions returns the stems of all grants that may extend another, by the grant that they extend.
func (l *Ledger) Extensions() map[broker.GrantID][]broker.Stem {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.extensions()
}

// extensions is Extensions for a caller that holds mu.
func (l *Ledger) extensions() map[broker.GrantID][]broker.Stem {
	found := map[broker.GrantID][]broker.Stem{}
	for stem, h := range l.dossiers {
		if h.grant.Refused == nil && h.grant.Extends != "" {
			found[h.grant.Extends] = append(found[h.grant.Extends], stem)
		}
	}
	return found
}

// ErrUnknownGrant ends the error about a grant of which the ledger holds nothing.
var ErrUnknownGrant = errors.New("is not known to this host")

func unknownGrant(stem broker.Stem) error {
	return fmt.Errorf("grant %s %w", stem.Grant(), ErrUnknownGrant)
}
