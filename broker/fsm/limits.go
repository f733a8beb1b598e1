package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/feature"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// From rules version 6, these constants limit how many withdrawn, returned or revoked requests one user can have. Such a
// request stays in the state until it would have expired, and is sent to its hosts again whenever they connect.
// Requests scheduled more than a week ahead can stay for up to a year, so they are counted separately and never block a
// request for immediate access.
const (
	MaxEnded      = 2000
	MaxEndedAhead = 200
)

// endedKey identifies a counter of one user's ended requests. Requests scheduled far ahead have their own counter.
type endedKey struct {
	holder Holder
	ahead  bool
}

func endedKeyOf(r statement.Request, asker Signer) endedKey {
	return endedKey{asker.Holder(), r.At > r.Created.Add(policy.MaxWindow)}
}

func (k endedKey) limit() int {
	if k.ahead {
		return MaxEndedAhead
	}
	return MaxEnded
}

// countEnded adds change (1 or -1) to the holder's count of ended requests if r was ended early. r may be nil.
func (s *State) countEnded(r *Request, change int) {
	if r == nil || r.Dossier.Ended == nil {
		return
	}
	key := endedKeyOf(r.Body, r.Asker())
	s.endedBy[key] += change
	if s.endedBy[key] == 0 {
		delete(s.endedBy, key)
	}
}

// checkEndedCount refuses a request if the state holds too many of the user's ended requests. Emergency roles are
// exempt, because checkOpenReviews limits them.
func (t *transition) checkEndedCount(r statement.Request, role policy.Role) error {
	key := endedKeyOf(r, t.signer)
	if ended := t.state.endedBy[key]; t.rules >= feature.EndedRequestLimit && !role.Emergency && ended >= key.limit() &&
		t.state.keptEnded(key, t.now) >= key.limit() {
		return broker.Refuse(broker.Conflict, "ended-too-many", r.Person, ended)
	}
	return nil
}

// keptEnded counts the ended requests for key, excluding those that the next sweep will delete.
func (s *State) keptEnded(key endedKey, now statement.Time) (kept int) {
	if now <= s.sweepAt {
		return s.endedBy[key]
	}
	for _, r := range s.requests {
		if r.Dossier.Ended != nil && endedKeyOf(r.Body, r.Asker()) == key && now <= r.dropAt() {
			kept++
		}
	}
	return kept
}

// dropOldUsage deletes usage that no longer counts against any role's budget. It runs at each policy revision, which
// happens regularly because policies expire.
func (s *State) dropOldUsage() {
	if s.Rules() < feature.UsagePruning {
		return
	}
	for key, u := range s.usage {
		if !slices.ContainsFunc(u.Windows, func(one usedWindow) bool { return !one.over(s.now) }) {
			s.deleteUsage(key)
		}
	}
}

// LimitsUsed returns the used fraction (0 to 1) of each of the state's limits. For a per-user or per-host limit, it
// returns the highest fraction.
func (s *State) LimitsUsed(now statement.Time) map[string]float64 {
	used := map[string]float64{"open_requests": 0, "ended_requests": 0, "open_reviews": 0, "budget_windows": 0,
		"entries": 0, "asks": 0, "policy_size": 0, "daily_budget": s.dailyBudgetUsed(now)}
	note := func(limit string, n, most int) { used[limit] = max(used[limit], float64(n)/float64(most)) }

	for _, n := range s.openBy {
		note("open_requests", n, MaxOpen)
	}
	for key, n := range s.endedBy {
		note("ended_requests", n, key.limit())
	}

	reviews := map[Holder]int{}
	for _, r := range s.reviews {
		holder := r.holder().Holder()
		reviews[holder]++
		note("open_reviews", reviews[holder], MaxOpen)
	}
	for _, u := range s.usage {
		note("budget_windows", len(slices.DeleteFunc(slices.Clone(u.Windows),
			func(one usedWindow) bool { return one.over(now) })), maxWindows)
	}

	entries := map[statement.HostName]int{}
	for _, e := range s.breakglass {
		entries[e.Host]++
		note("entries", entries[e.Host], MaxBreakglassSessions)
	}

	asks := 0
	ofHost := map[statement.HostName]int{}
	for _, a := range s.asks {
		if a.open(now) {
			asks++
			ofHost[a.Host]++
			note("asks", asks, mostAsks)
			note("asks", ofHost[a.Host], mostAsksOfHost)
		}
	}

	if newest := s.chain.Ref().Revision; newest > 0 {
		note("policy_size", len(s.chain.Proof(newest).Payload), statement.MaxPolicy)
	}
	return used
}
