package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
)

// These constants limit how many withdrawn, returned or revoked requests one user can have in the state, from rules
// version 6 on. A limit is needed because each such request is kept until its original expiry, and is sent to its hosts
// whenever they connect.
//
// Requests that were scheduled more than a week ahead count against MaxEndedAhead instead of MaxEnded. They can stay in
// the state for up to a year. With a shared limit, they could keep the user from requesting immediate access for all
// that time.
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

// countEnded maintains each user's count of requests that were ended early. Pass a change of 1 when r enters the state,
// and -1 when it leaves. Nothing happens if r is nil or was not ended early.
func (s *State) countEnded(r *Request, change int) {
	if r == nil || r.Dossier.Ended == nil {
		return
	}
	key := endedKeyOf(r.Body, r.Requester())
	s.endedBy[key] += change
	if s.endedBy[key] == 0 {
		delete(s.endedBy, key)
	}
}

// checkEndedCount refuses a new request if the state holds too many of the user's withdrawn, returned or revoked
// requests (see MaxEnded). Requests for emergency roles are exempt, because they have their own limit in
// checkOpenReviews.
func (t *transition) checkEndedCount(r statement.Request, role policy.Role) error {
	key := endedKeyOf(r, t.signer)
	if ended := t.state.endedBy[key]; t.rules >= feature.EndedRequestLimit && !role.Emergency && ended >= key.limit() &&
		t.state.keptEnded(key, t.now) >= key.limit() {
		return broker.Refuse(broker.Conflict, "ended-too-many", r.Person, ended)
	}
	return nil
}

// keptEnded counts one user's requests that were ended early. It leaves out those that are due for deletion, but that
// State.sweep has not deleted yet.
func (s *State) keptEnded(key endedKey, now statement.Time) (kept int) {
	if now <= s.sweepAt {
		return s.endedBy[key]
	}
	for _, r := range s.requests {
		if r.Dossier.Ended != nil && endedKeyOf(r.Body, r.Requester()) == key && now <= r.dropAt() {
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

// LimitsUsed reports how close the state is to each of its size limits, as a fraction from 0 to 1. For a per-user or
// per-host limit, the value is that of the user or host who is closest to the limit.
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
		note("budget_windows", len(lists.Drop(u.Windows,
			func(one usedWindow) bool { return one.over(now) })), maxWindows)
	}

	entries := map[statement.HostName]int{}
	for _, e := range s.breakglass {
		entries[e.Host]++
		note("entries", entries[e.Host], MaxBreakglassSessions)
	}

	asks := 0
	ofHost := map[statement.HostName]int{}
	for _, a := range s.sudoRequests {
		if a.open(now) {
			asks++
			ofHost[a.Host]++
			note("asks", asks, maxSudoRequests)
			note("asks", ofHost[a.Host], maxSudoRequestsPerHost)
		}
	}

	if newest := s.chain.Ref().Revision; newest > 0 {
		note("policy_size", len(s.chain.Proof(newest).Payload), statement.MaxPolicy)
	}
	return used
}
