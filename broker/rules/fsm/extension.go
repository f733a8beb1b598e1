package fsm

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
)

// extendedKept is how much longer an expired grant stays in the state if one of its extensions is still there. A
// session continues under an extension, but hosts keep reporting it with the original grant's ID. Brokers need the
// original grant to get from that ID to the active extension. The value is the longest that a session can last.
const extendedKept = 4 * policy.MaxWindow

// maxExtendedKept limits, for each user, how many expired grants stay in the state only because they were extended (see
// extendedKept). The oldest are deleted first.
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

// keptForExtensions returns the requests that are old enough to be deleted, but must stay because one of their
// extensions is still in the state.
//
// Brokers may run State.sweep at different times, and must still agree on the result. So the result does not depend on
// whether other old requests have been deleted yet.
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
		holder := r.Requester().Holder()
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

// continuations returns the requests whose grants now provide the access that began with r. If r's own grant has not
// ended, that is just r.
//
// Otherwise it follows each chain of extensions from r, and returns the first extension in the chain that has not
// ended. Before rules version 8, extensions are not followed.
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

// checkEndable refuses to return or revoke a grant that is already over. If the access continues under an extension,
// the error tells the user to end that extension instead.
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
