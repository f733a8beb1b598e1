package fsm

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/feature"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// extendedKept is how much longer an expired grant is kept while one of its extensions is still in the state. Hosts
// report a session under the grant in which it began, so that ID must still lead to the active extension. No session
// lasts longer than this.
const extendedKept = 4 * policy.MaxWindow

// maxExtendedKept limits how many expired grants of one holder are kept for their extensions. The oldest are dropped
// first.
const maxExtendedKept = 200

// Extends maps each extension in the state to the request that it extends.
func (s *State) Extends() map[broker.Stem]broker.Stem {
	extends := map[broker.Stem]broker.Stem{}
	for stem, r := range s.requests {
		if r.Body.Extends != "" {
			extends[stem] = broker.GrantID(r.Body.Extends).Stem()
		}
	}
	return extends
}

// baseOf returns the request whose grant r extends, or nil.
func (s *State) baseOf(r *Request) *Request {
	return s.requests[broker.GrantID(r.Body.Extends).Stem()]
}

// keptForExtensions returns the requests that are past their retention time but must be kept because they have an
// extension. Deleting the other old requests does not change the result, so it does not matter how often a broker
// sweeps.
func (s *State) keptForExtensions() map[*Request]bool {
	if s.Rules() < feature.ExtensionTracking {
		return nil
	}

	var linked []*Request
	for extension, base := range s.Extends() {
		if s.requests[base] != nil {
			linked = append(linked, s.requests[extension], s.requests[base])
		}
	}
	// Sort newest first, so that each extension comes before the request that it extends.
	slices.SortFunc(linked, func(a, b *Request) int { return cmp.Compare(b.Index, a.Index) })

	kept := map[*Request]bool{}
	keptOf := map[Holder]int{}
	isExtended := map[*Request]bool{} // requests with an extension that stays in the state
	for _, r := range slices.Compact(linked) {
		holder := r.Asker().Holder()
		switch {
		case r.ClosedAt == 0 || s.now <= r.dropAt():
		case isExtended[r] && s.now <= r.dropAt().Add(extendedKept) && keptOf[holder] < maxExtendedKept:
			kept[r] = true
			keptOf[holder]++
		default:
			continue
		}
		isExtended[s.baseOf(r)] = true
	}
	return kept
}

// continuations returns r if its grant is live, and otherwise the first live grant in each chain of its extensions.
// Before rules version 8, it does not follow the extensions of a grant that has ended.
func (t *transition) continuations(r *Request) (found []*Request) {
	if r.live(t.now) {
		return []*Request{r}
	}
	if t.rules < feature.ExtensionTracking {
		return nil
	}
	for _, stem := range broker.WithExtensions(r.ID.Stem(), t.state.Extends()) {
		next := t.state.requests[stem]
		if next.live(t.now) && !t.state.baseOf(next).live(t.now) {
			found = append(found, next)
		}
	}
	return found
}

// checkEndable is like checkLive, but if the grant is over and one of its extensions is live, the error points to that
// extension.
func (t *transition) checkEndable(r *Request, how statement.How) error {
	next := t.continuations(r)
	if len(next) == 0 || next[0] == r {
		return t.checkLive(r)
	}
	command := "cancel"
	if how == statement.Revoke {
		command = "revoke"
	}
	return broker.Refuse(broker.Expired, "grant-continues", r.Grant.ID, next[0].Grant.ID, next[0].Grant.Until, command)
}
