package ledger

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// Grant is a copy of what the ledger knows about one request. A Snapshot decides whether it may start a session.
type Grant struct {
	broker.Grant // the grant as it applies to this host; if Refused is set, only ID and Stem are valid
	// Certified is the expiry time in the grant's SSH certificates. It usually equals the Until field. But if the
	// user's eligibility for the role on this host ends sooner, only Until is brought forward.
	Certified  statement.Time
	Input      string             // for the grant's command; broker.Grant leaves it out, so that the audit log has it only once
	Refused    error              // why the grant proof does not verify under the current policy
	Tombstone  *storage.Tombstone // how the grant ended; set once and never changed
	Unreported bool               // the grant has ended since this agent started, and MarkReported was not called yet

	// Claim is a complete copy of the grant, including an account name that the agent must check before use. It is nil
	// if no check is needed; see account.go.
	Claim          *broker.Grant
	IsClaimChecked bool // the agent has checked the account name and called SetAccount

	signers []statement.Key // the keys that signed the messages of a verified grant; see CheckSigners

	// The following fields are for grants that depend on an identity provider; see signin.go.
	kept    storage.ProviderKeys // the identity providers' keys that verified the grant
	awaits  statement.IssuerName // for a refused grant: the identity provider whose keys could still verify it
	isAhead bool                 // the provider's keys verify the grant, but it is dated in the future
}

// heldDossier is the ledger's entry for one request: the grant proof that this host received, and the result of
// verifying it. It is guarded by Ledger.mu.
type heldDossier struct {
	dossier broker.Dossier
	grant   Grant
	heldAt  time.Duration // boottime at which this agent first held the proof

	loggedReason string // why the proof gives no access, as last logged
}

// prove verifies a grant proof and returns the grant. Every grant in the ledger comes from here, and is verified again
// whenever the policy changes.
func prove(chain policy.Chain, d broker.Dossier, kept storage.ProviderKeys, host broker.Host) Grant {
	whole, err := broker.Prove(withKeptKeys(chain, kept), d)
	g := Grant{Grant: whole.On(host), Certified: whole.Until, Refused: err, kept: kept}
	g.Stem = d.Stem()
	g.ID = d.Stem().Grant()
	if err == nil {
		g.signers = broker.SignersOf(d)
	}
	if whole.Command != "" {
		request, _, errOpen := statement.OpenAs[statement.Request](d.Request)
		g.Input = request.Command.Input
		g.Refused = cmp.Or(err, errOpen)
	}
	return g.withoutClaimedAccount(chain.Current())
}

// hold stores a grant proof and its verification result in the ledger. A grant that has ended stays ended. The caller
// holds l.mu.
func (l *Ledger) hold(d broker.Dossier, proved Grant) *heldDossier {
	h := l.dossiers[proved.Stem]
	if h == nil {
		h = &heldDossier{heldAt: l.clock.Boot()}
		l.dossiers[proved.Stem] = h
	}
	proved.Tombstone = h.grant.Tombstone
	proved.Unreported = h.grant.Unreported
	if t, ended := l.tombstones[d.Request.Hash()]; ended && proved.Tombstone == nil {
		proved.Tombstone = &t
	}
	h.dossier = d
	h.grant = proved.withAccountOf(h.grant)
	return h
}

// IsOver reports whether nothing may ever start under the grant again.
func (g Grant) IsOver(now statement.Time) bool {
	hasExpired := g.Refused == nil && now >= g.Until
	return g.Tombstone != nil || hasExpired
}

// EndedEarly reports whether the grant ended for any reason other than expiry.
func (g Grant) EndedEarly() bool {
	return g.Tombstone != nil && g.Tombstone.How != storage.EndedByExpiry
}

// IsExtensionOf reports whether g is a valid extension of the earlier grant, with no gap between them. It stays true
// after g expires, because g may be the middle link in a series of extensions.
func (g Grant) IsExtensionOf(earlier broker.Grant, host broker.Host) bool {
	isValid := g.Refused == nil && !g.EndedEarly()
	isSameAccess := SameHolder(g.Grant, earlier) && g.Role == earlier.Role && g.Command == "" && earlier.Command == ""
	continuesWindow := g.From <= earlier.Until && g.Until > earlier.Until
	return isValid && g.Extends == earlier.ID && isSameAccess && continuesWindow &&
		hostverify.CheckHost(g.Grant, host) == nil
}

// SameHolder reports whether two grants belong to the same user. If so, a session under one grant may use the other.
//
// If only an identity provider vouches for the user, both grants must have the same key as well as the same user name.
// The name alone is not enough, for two reasons. The provider can issue a token for any name and subject. And all CI
// jobs of a workload identity share one name.
func SameHolder(a, b broker.Grant) bool {
	if a.SignIn.ProvidersWord() && b.SignIn.ProvidersWord() {
		return a.Person == b.Person && a.SignIn.Key == b.SignIn.Key
	}
	return a.Person == b.Person && !a.SignIn.ProvidersWord() && !b.SignIn.ProvidersWord()
}

// Stems returns the sorted IDs (without the "g-" prefix) of all grants in the ledger, including those that are invalid
// or have ended.
func (l *Ledger) Stems() []broker.Stem {
	l.mu.RLock()
	stems := slices.Collect(maps.Keys(l.dossiers))
	l.mu.RUnlock()
	slices.Sort(stems)
	return stems
}

// Lookup returns what is known about a request, even if it is refused or has ended.
func (l *Ledger) Lookup(stem broker.Stem) (g Grant, known bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if h := l.dossiers[stem]; h != nil {
		return h.grant, true
	}
	return Grant{}, false
}

// Proved looks up a grant, and returns it if its signatures have been verified and it has not ended. Otherwise it
// returns an error that says why the grant gives no access.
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

// Find returns the grants that are proved, have not ended and satisfy fits, sorted by expiry. fits runs under the
// ledger's lock, and must not call the ledger.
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

// FindAmong is like Find, but looks up only the given grants instead of scanning the whole ledger. So it stays fast as
// the ledger grows.
func (l *Ledger) FindAmong(stems []broker.Stem, fits func(broker.Grant) bool) []Grant {
	var found []Grant
	for _, stem := range stems {
		g, known := l.Lookup(stem)
		if known && g.Refused == nil && g.Tombstone == nil && fits(g.Grant) {
			found = append(found, g)
		}
	}
	return sortedByEnd(found)
}

func sortedByEnd(grants []Grant) []Grant {
	slices.SortFunc(grants, func(a, b Grant) int {
		return cmp.Or(cmp.Compare(a.Until, b.Until), cmp.Compare(a.Stem, b.Stem))
	})
	return grants
}

// Extensions maps each grant to the grants that name it as the one they extend. Callers must still check each pair with
// IsExtensionOf.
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

// ErrUnknownGrant means that the ledger has no proof for a grant. Its text completes a sentence, as in "grant g-7k2mq
// is not known to this host".
var ErrUnknownGrant = errors.New("is not known to this host")

func unknownGrant(stem broker.Stem) error {
	return fmt.Errorf("grant %s %w", stem.Grant(), ErrUnknownGrant)
}
