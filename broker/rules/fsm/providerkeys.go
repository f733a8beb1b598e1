package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// providerKeys holds the signing keys fetched from one identity provider's key URL.
type providerKeys struct {
	Listed policy.KeySet `json:"listed"`
	// Withdrawn holds old keys that the provider no longer publishes, or that came from its previous URL. They are kept
	// so that grants which were open when the keys last changed can still be verified. They are never used for new
	// messages.
	Withdrawn []idtoken.Key `json:"withdrawn,omitempty"`
	Index     uint64        `json:"index"` // index of the last ProviderKeysChanged event
}

// SetKeys returns the command that logs the keys that an identity provider publishes. The command is idempotent.
func SetKeys(set policy.KeySet, at statement.Time) Command {
	return Command{V: CommandVersion, At: at, Kind: SetProviderKeys, Keys: &set}
}

// KeySources returns the sources from which the keys of a policy's identity providers are fetched.
func KeySources(doc *policy.Document) map[policy.KeySource]bool {
	sources := map[policy.KeySource]bool{}
	for _, issuer := range doc.Issuers {
		if issuer.KeysURL != "" {
			sources[issuer.KeySource()] = true
		}
	}
	return sources
}

// ChainForNewStatements returns the policy chain for verifying new messages. Unlike Chain, it omits the keys that
// identity providers have withdrawn.
func (s *State) ChainForNewStatements() policy.Chain {
	var sets []policy.KeySet
	for _, keys := range s.providers {
		sets = append(sets, keys.Listed)
	}
	return s.chain.WithKeys(sets)
}

// LastChangeOfTrust returns the index of the last event that changed the policy or an identity provider's keys. While
// that index stays the same, Identify gives the same result for a message, apart from its time checks.
func (s *State) LastChangeOfTrust() (index uint64) {
	if len(s.adopted) > 0 {
		index = s.adopted[len(s.adopted)-1]
	}
	for _, keys := range s.providers {
		index = max(index, keys.Index)
	}
	return index
}

func (s *State) keysFrom(source policy.KeySource) providerKeys {
	for _, keys := range s.providers {
		if keys.Listed.From == source {
			return keys
		}
	}
	return providerKeys{}
}

// setProviderKeys logs the keys that the leader fetched from an identity provider. It does nothing if the keys are
// unchanged, or if the policy no longer uses their URL.
//
// A pending request expires if the provider has withdrawn the key that signed its SSO token, because approvers and
// hosts could no longer verify the request.
func (t *transition) setProviderKeys(set *policy.KeySet) error {
	if t.rules < feature.ProviderKeys {
		return broker.Refuse(broker.Invalid, "rules-too-old", feature.ProviderKeys)
	}
	if set == nil || !KeySources(t.chain.Current())[set.From] || !areValidKeys(set.Keys) ||
		slices.Equal(set.Keys, t.state.keysFrom(set.From).Listed.Keys) {
		return nil
	}

	t.addEvent(&event.ProviderKeysChanged{Set: *set})
	for _, stem := range lists.SortedKeys(t.state.open) {
		if r := t.state.requests[stem]; r.StateAt(t.now) == broker.StatePending {
			if err := t.state.checkStillListed(*set, r.Body.SignIn); err != nil {
				t.addEvent(&event.RequestExpired{Request: r.ID, Why: t.reasonFor(err)})
			}
		}
	}
	return nil
}

// checkStillListed checks an SSO token against an identity provider's new key set. It returns an error if the token
// comes from that provider, but none of the keys signed it. Tokens from other providers are not checked.
func (s *State) checkStillListed(set policy.KeySet, signIn statement.SignIn) error {
	if s.chain.Current().Issuers[signIn.Issuer].KeySource() != set.From {
		return nil
	}
	_, err := claims.KeyOfToken(s.chain.WithKeys([]policy.KeySet{set}), signIn)
	return err
}

func areValidKeys(keys []idtoken.Key) bool {
	if len(keys) == 0 || len(keys) > idtoken.MaxKeys {
		return false
	}
	for i, key := range keys {
		if _, err := key.Parse(); err != nil || (i > 0 && idtoken.Compare(keys[i-1], key) >= 0) {
			return false
		}
	}
	return true
}

// changeProviderKeys stores an identity provider's new keys. Pending requests lose any approval whose ID token was
// signed by a withdrawn key, so that the approver is asked again.
func (s *State) changeProviderKeys(e *event.ProviderKeysChanged) {
	s.dropApprovals(func(_ broker.Approval, decision statement.Proof) bool {
		return s.checkStillListed(e.Set, bodyOf[statement.Decision](decision).SignIn) != nil
	})
	before := s.keysFrom(e.Set.From)
	gone := slices.DeleteFunc(slices.Concat(before.Listed.Keys, before.Withdrawn),
		func(key idtoken.Key) bool { return slices.Contains(e.Set.Keys, key) })
	others := lists.Drop(s.providers,
		func(keys providerKeys) bool { return keys.Listed.From == e.Set.From })
	s.putProviders(append(others, providerKeys{e.Set, s.keysInUse(e.Set.From, gone), e.Index}))
}

// keysInUse filters keys down to those that are needed to verify an ID token of an open grant.
func (s *State) keysInUse(source policy.KeySource, keys []idtoken.Key) []idtoken.Key {
	if len(keys) == 0 {
		return nil
	}

	chain := s.chain.WithKeys([]policy.KeySet{{From: source, Keys: keys}})
	used := map[idtoken.Key]bool{}
	for stem := range s.open {
		if s.requests[stem].Grant == nil {
			continue
		}
		for _, signIn := range broker.SignInsOf(s.requests[stem].Dossier) {
			if key, err := claims.KeyOfToken(chain, signIn); err == nil {
				used[key] = true
			}
		}
	}
	return slices.DeleteFunc(keys, func(key idtoken.Key) bool { return !used[key] })
}

// providersUnder returns the identity provider keys to keep once the next revision is adopted. Keys from a URL that the
// revision no longer uses are dropped.
//
// There is one exception, which hosts make too. If a provider stays but gets a new URL or CA, existing grants may still
// need its old keys. Those keys are kept in the provider's Withdrawn list.
func (s *State) providersUnder(next *policy.Document) []providerKeys {
	named := KeySources(next)
	all := lists.Keep(s.providers, func(keys providerKeys) bool { return named[keys.Listed.From] })
	for _, name := range lists.SortedKeys(next.Issuers) {
		before := s.chain.Current().Issuers[name]
		to := next.Issuers[name].KeySource()
		if !named[to] || before.KeySource() == to {
			continue
		}
		moved := s.keysInUse(before.KeySource(), slices.Clone(s.chain.KeysOf(before)))
		at := slices.IndexFunc(all, func(keys providerKeys) bool { return keys.Listed.From == to })
		if at >= 0 {
			all[at].Withdrawn = slices.Compact(slices.SortedFunc(slices.Values(slices.Concat(all[at].Withdrawn, moved)),
				idtoken.Compare))
		} else if len(moved) > 0 {
			all = append(all, providerKeys{Listed: policy.KeySet{From: to}, Withdrawn: moved})
		}
	}
	return all
}

// withAllKeys returns c with both current and withdrawn provider keys, for verifying messages that were accepted
// earlier.
func withAllKeys(c policy.Chain, providers []providerKeys) policy.Chain {
	var sets []policy.KeySet
	for _, keys := range providers {
		sets = append(sets, policy.KeySet{From: keys.Listed.From, Keys: slices.Concat(keys.Listed.Keys, keys.Withdrawn)})
	}
	return c.WithKeys(sets)
}

func (s *State) putProviders(all []providerKeys) {
	s.providers = all
	s.chain = withAllKeys(s.chain, all)
}
