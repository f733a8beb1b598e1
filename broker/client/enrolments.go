package client

import (
	"bytes"
	"cmp"
	"runtime"
	"slices"
	"sync"

	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
)

// openedEnrolment is the result of hostverify.OpenEnrolment.
type openedEnrolment struct {
	proof  statement.Proof
	claim  hostverify.Claim
	err    error               // why the proof is not a valid enrolment
	policy statement.PolicyRef // the revision that the host's token refers to
	index  int                 // the proof's position in the list passed to openedEnrolments.open
}

func openEnrolment(proof statement.Proof) openedEnrolment {
	claim, err := hostverify.OpenEnrolment(proof)
	_, token := claim.Unverified()
	return openedEnrolment{proof: proof, claim: claim, err: err, policy: token.Policy}
}

// openedEnrolments caches the results of openEnrolment, because one command reads the same hosts several times. Package
// statement has a cache of its own, but that is far too small for a large fleet.
type openedEnrolments struct {
	mu      sync.Mutex // guards the other fields; held while the open method runs
	byHash  map[statement.Hash]openedEnrolment
	longest int // the size of the largest batch of proofs so far; the cache holds at most three times as many entries
}

// open calls openEnrolment for each proof in parallel. It sorts the enrolments by the policy revision that their tokens
// refer to. A caller who verifies them in that order has to read each old revision only once.
func (e *openedEnrolments) open(proofs []statement.Proof) []*openedEnrolment {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.longest = max(e.longest, len(proofs))
	if e.byHash == nil || len(e.byHash) > 2*e.longest {
		e.byHash = map[statement.Hash]openedEnrolment{}
	}

	all := make([]*openedEnrolment, len(proofs))
	hashes := make([]statement.Hash, len(proofs))
	var opening sync.WaitGroup
	workers := min(len(proofs), runtime.GOMAXPROCS(0))
	for worker := range workers {
		opening.Go(func() {
			for i := worker; i < len(proofs); i += workers {
				hashes[i] = proofs[i].Hash()
				known, found := e.byHash[hashes[i]]
				if !found || !slices.EqualFunc(known.proof.Signatures, proofs[i].Signatures, bytes.Equal) {
					known = openEnrolment(proofs[i])
				}
				known.index = i
				all[i] = &known
			}
		})
	}
	opening.Wait()

	for i, opened := range all {
		if opened.err == nil {
			e.byHash[hashes[i]] = *opened
		}
	}

	slices.SortFunc(all, func(a, b *openedEnrolment) int {
		return cmp.Or(cmp.Compare(a.policy.Revision, b.policy.Revision), a.index-b.index)
	})
	return all
}
