package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// A request that was withdrawn, returned or revoked stays in the state until it would have run out, and each of its
// hosts hears of it again at every connection. From rules 6 on these limits bound how many one person has. Requests for
// a day more than a week ahead stay for up to a year, so they count apart and never keep anybody from asking for now.
const (
	MaxEnded      = 2000
	MaxEndedAhead = 200
)

// endedKey names one count of ended requests.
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

// countEnded adds a request to its count if it was ended, or with -1 takes it out. The request may be nil.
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

// checkEndedCount refuses a request while too many of the person's ended ones are kept. Emergency roles stay open:
// checkOpenReviews bounds their requests.
func (t *transition) checkEndedCount(r statement.Request, role policy.Role) error {
	key := endedKeyOf(r, t.signer)
	if ended := t.state.endedBy[key]; t.rules >= 6 && !role.Emergency && ended >= key.limit() &&
		t.state.keptEnded(key, t.now) >= key.limit() {
		return broker.Refuse(broker.Conflict, "ended-too-many", r.Person, ended)
	}
	return nil
}

// keptEnded counts ended requests without those that the next event drops.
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

// dropOldUsage forgets what people used of budgets once none of it counts. Each policy revision calls it, and a policy
// expires unless another follows.
func (s *State) dropOldUsage() {
	if s.Rules() < 6 {
		return
	}
	for key, u := range s.usage {
		if !slices.ContainsFunc(u.Windows, func(one usedWindow) bool { return !one.over(s.now) }) {
			s.deleteUsage(key)
		}
	}
}

// LimitsUsed returns for each limit of the state how much of it is used, from 0 to 1. For a limit of each person or
// host it is the share of the one who uses most.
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
	for _, e := range s.entries {
		entries[e.Host]++
		note("entries", entries[e.Host], MaxEntries)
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
