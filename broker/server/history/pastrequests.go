package history

import (
	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Limits on how much PastRequests returns, and on how much it reads.
const (
	maxPast      = 100
	maxPastRead  = 2000 // requests to examine; other users' requests that this user approved or denied count too
	maxPastBytes = 4 << 20
)

// PastRequests returns the signer's own latest requests, within summary.EarlierPeriod before now.
func (h *History) PastRequests(who fsm.Signer, now statement.Time) (answer summary.PastRequests, _ error) {
	since := now.Add(-summary.EarlierPeriod)
	size := 0
	for i, t := range h.threadsOf(summary.Question{Person: who.Person}, since, maxPastRead+1) {
		answer.More = i == maxPastRead || len(answer.Requests) == maxPast || size > maxPastBytes
		if answer.More {
			return answer, nil
		}

		if t.First < h.First() {
			continue
		}
		first, err := h.Event(t.First)
		if err != nil {
			return answer, err
		}
		if filed, is := first.(*event.RequestFiled); is && h.isOwnedBy(filed, who) {
			r, err := h.pastRequest(t)
			if err != nil {
				return answer, err
			}
			answer.Requests = append(answer.Requests, r)
			size += len(filed.Proof.Payload)
			for _, decision := range r.Dossier.Decisions {
				size += len(decision.Payload)
			}
		}
	}

	answer.More = h.hasArchivedSince(since)
	return answer, nil
}

// isOwnedBy reports whether a request belongs to the signer. Comparing names is not enough, because an identity
// provider can reassign a name.
func (h *History) isOwnedBy(filed *event.RequestFiled, who fsm.Signer) bool {
	if filed.Person != who.Person {
		return false
	}
	signIn := summary.SignInOf(filed, h.newestPolicy)
	if signIn == nil || !signIn.ProvidersWord {
		return who.Listed()
	}
	return signIn.Claims() != nil && who.Owns(fsm.Signer{Person: filed.Person, SignIn: signIn.Claims()})
}

func (h *History) pastRequest(t thread) (summary.PastRequest, error) {
	r := summary.PastRequest{State: broker.StatePending}
	for flagged := range t.Events.all {
		if isReport := flagged%2 == 1; !isReport {
			e, err := h.Event(flagged / 2)
			if err != nil {
				return r, err
			}
			r.Add(e)
		}
	}
	return r, nil
}
