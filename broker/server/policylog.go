package server

import (
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// policyLogReach is how many events back policies are looked for. A reader that missed more gets the whole chain.
const policyLogReach = 1 << 16

// policyLog caches the policies that a range of the log found forked: when ten thousand hosts were
// disconnected for the same hour, the log of that hour is read once.
type policyLog struct {
	mu       sync.Mutex // guards from, to and found
	from, to uint64     // the range that was read
	found    []loggedPolicy
}

type loggedPolicy struct {
	index uint64
	proof statement.Proof
}

// between returns the policies among the events from one index up to another, which must exist; false when that is too
// far back, or before the first event that the broker holds. Concurrent calls wait for the one that reads.
func (t *policyLog) between(read func(index uint64, limit int) ([][]byte, <-chan struct{}, error), first, from,
	to uint64) ([]statement.Proof, bool, error) {
	if from < first || to-min(from, to) > policyLogReach {
		return nil, false, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.to == 0 || t.to < first || from > t.to+policyLogReach || to > t.from+2*policyLogReach {
		t.from, t.to, t.found = from, from, nil
	}
	if from < t.from {
		earlier, err := readPolicies(read, from, t.from)
		if err != nil {
			return nil, false, err
		}
		t.from, t.found = from, append(earlier, t.found...)
	}
	if to > t.to {
		later, err := readPolicies(read, t.to, to)
		if err != nil {
			return nil, false, err
		}
		t.to, t.found = to, append(t.found, later...)
	}
	var proofs []statement.Proof
	for _, one := range t.found {
		if one.index >= from && one.index < to {
			proofs = append(proofs, one.proof)
		}
	}
	return proofs, true, nil
}

// readPolicies reads the policies in a range of the log.
func readPolicies(read func(index uint64, limit int) ([][]byte, <-chan struct{}, error), from,
	to uint64) (found []loggedPolicy, err error) {
	for from < to {
		leaves, _, err := read(from, int(min(to-from, historyPage)))
		if err != nil {
			return nil, err
		}
		if len(leaves) == 0 {
			return nil, broker.Refusef(broker.Unavailable, "try again in a moment",
				"this broker has not received event %d yet", from)
		}
		for i, leaf := range leaves {
			if !event.MayBeKind(leaf, "PolicyForked") {
				continue
			}
			e, err := event.Decode(leaf)
			if err != nil {
				return nil, err
			}
			if forked, is := e.(*event.PolicyForked); is {
				found = append(found, loggedPolicy{from + uint64(i), forked.Proof})
			}
		}
		from += uint64(len(leaves))
	}
	return found, nil
}
