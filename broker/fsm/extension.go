package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// extendedKept is how much longer an expired grant stays in the state while an extension of it does. Hosts report a
// session under the grant in which it began, so that ID must lead to what still runs. No session lasts longer than this.
const extendedKept = 4 * policy.MaxWindow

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

// keptForExtensions returns the requests to which extendedKept applies.
func (s *State) keptForExtensions() map[*Request]bool {
	kept := map[*Request]bool{}
	if s.Rules() < 8 {
		return kept
	}
	for _, r := range s.requests {
		isDue := r.ClosedAt != 0 && s.now > r.dropAt()
		if isDue || r.Body.Extends == "" {
			continue
		}
		for base := s.baseOf(r); base != nil && !kept[base]; base = s.baseOf(base) {
			kept[base] = true
		}
	}
	return kept
}

// continuations returns the live grants under which the access of r continues, without their own live extensions.
// Rules before 8 do not look past a grant that is over.
func (t *transition) continuations(r *Request) (found []*Request) {
	if r.live(t.now) {
		return []*Request{r}
	}
	if t.rules < 8 {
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

// checkEndable is checkLive, but it does not call a grant over while an extension of it gives access.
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
