package fsm

import (
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/idtoken"
	"pim-ssh/broker/idtoken/claims"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// providerKeys are the keys from one address that the policy names.
type providerKeys struct {
	Listed policy.KeySet `json:"listed"`
	// No longer listed, or from the issuer's address before. They proved sign-ins of grants that were open at the
	// last change, and prove nothing new.
	Withdrawn []idtoken.Key `json:"withdrawn,omitempty"`
	Index     uint64        `json:"index"` // of the last change
}

// SetKeys returns the command that records the keys that a provider lists. It changes nothing a second time.
func SetKeys(set policy.KeySet, at statement.Time) Command {
	return Command{V: CommandVersion, At: at, Kind: SetProviderKeys, Keys: &set}
}

// KeySources returns where the issuers of a policy have their keys fetched.
func KeySources(doc *policy.Document) map[policy.KeySource]bool {
	sources := map[policy.KeySource]bool{}
	for _, issuer := range doc.Issuers {
		if issuer.KeysURL != "" {
			sources[issuer.KeySource()] = true
		}
	}
	return sources
}

// ChainForNewStatements is Chain without the keys that providers have withdrawn.
func (s *State) ChainForNewStatements() policy.Chain {
	var sets []policy.KeySet
	for _, keys := range s.providers {
		sets = append(sets, keys.Listed)
	}
	return s.chain.WithKeys(sets)
}

// LastChangeOfTrust returns the index of the newest policy or change of a provider's keys. While it stays the same, so
// does what Identify makes of a statement, time apart.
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

// setProviderKeys takes a set that differs from the last one. It skips one from an address that a revision has removed
// meanwhile. A pending request whose key is withdrawn expires: approvers and hosts could no longer verify it.
func (t *transition) setProviderKeys(set *policy.KeySet) error {
	if t.rules < 6 {
		return broker.Refuse(broker.Invalid, "rules-too-old", t.rules+1)
	}
	if set == nil || !KeySources(t.chain.Current())[set.From] || !areSound(set.Keys) ||
		slices.Equal(set.Keys, t.state.keysFrom(set.From).Listed.Keys) {
		return nil
	}
	t.addEvent(&event.ProviderKeysChanged{Set: *set})
	for _, stem := range slices.Sorted(maps.Keys(t.state.open)) {
		if r := t.state.requests[stem]; r.StateAt(t.now) == broker.StatePending {
			if err := t.state.checkStillListed(*set, r.Body.SignIn); err != nil {
				t.addEvent(&event.RequestExpired{Request: r.ID, Why: t.reasonFor(err)})
			}
		}
	}
	return nil
}

// checkStillListed refuses a sign-in that needs a key from the set's address, and was made with none of the set.
func (s *State) checkStillListed(set policy.KeySet, signIn statement.SignIn) error {
	if s.chain.Current().Issuers[signIn.Issuer].KeySource() != set.From {
		return nil
	}
	_, err := claims.KeyOfToken(s.chain.WithKeys([]policy.KeySet{set}), signIn)
	return err
}

func areSound(keys []idtoken.Key) bool {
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

// changeProviderKeys stores a new set. Pending requests lose the approvals whose key is withdrawn, so that their
// approvers are asked again.
func (s *State) changeProviderKeys(e *event.ProviderKeysChanged) {
	s.dropApprovals(func(_ broker.Approval, decision statement.Proof) bool {
		return s.checkStillListed(e.Set, bodyOf[statement.Decision](decision).SignIn) != nil
	})
	before := s.keysFrom(e.Set.From)
	gone := slices.DeleteFunc(slices.Concat(before.Listed.Keys, before.Withdrawn),
		func(key idtoken.Key) bool { return slices.Contains(e.Set.Keys, key) })
	others := slices.DeleteFunc(slices.Clone(s.providers),
		func(keys providerKeys) bool { return keys.Listed.From == e.Set.From })
	s.putProviders(append(others, providerKeys{e.Set, s.keysInUse(e.Set.From, gone), e.Index}))
}

// keysInUse returns those of the keys that prove a sign-in in the dossier of an open grant.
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

// providersUnder returns the keys that count under the next revision: those of the addresses that it still names. If it
// moves an issuer's address or CA, the keys of that issuer's open grants move along as withdrawn, as they do on hosts.
func (s *State) providersUnder(next *policy.Document) []providerKeys {
	named := KeySources(next)
	all := slices.DeleteFunc(slices.Clone(s.providers), func(keys providerKeys) bool { return !named[keys.Listed.From] })
	for _, name := range slices.Sorted(maps.Keys(next.Issuers)) {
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

// withAllKeys returns the chain that proves what was filed.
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
