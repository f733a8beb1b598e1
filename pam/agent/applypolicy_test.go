//go:build root

package agent

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

// endsOnWait is a context that is cancelled as soon as its Done method is called.
type endsOnWait struct {
	context.Context
	cancel func()
}

func (c endsOnWait) Done() <-chan struct{} {
	c.cancel()
	return c.Context.Done()
}

func TestApplyingSavedPolicyIsRetriedUntilItSucceeds(t *testing.T) {
	h := newManualHost(t, nil)
	for _, c := range []struct {
		when           string
		failure        error
		isStopping     bool
		calls, retries int
	}{
		{"it fails", io.EOF, false, 1, 1},
		{"it fails while the agent stops", io.EOF, true, 1, 0},
		{"it succeeds", nil, false, 1, 0},
		{"it was applied before", nil, false, 0, 0},
	} {
		calls := 0
		retries := 0
		ctx, cancel := context.WithCancel(t.Context())
		h.clock.After = func(time.Duration) <-chan time.Time { retries++; return nil }
		h.config.ApplyPolicy = func(context.Context) error {
			calls++
			if c.isStopping {
				cancel()
			}
			return c.failure
		}
		select {
		case <-h.ledger.PolicyChanged():
		default:
		}
		h.applyPolicies(endsOnWait{ctx, cancel})
		if calls != c.calls || retries != c.retries {
			t.Errorf("%s: %d calls and %d retries", c.when, calls, retries)
		}
	}
	h.clock.After = time.After
	dir := filepath.Dir(h.config.AgentDir.Path(storage.HistoryFiles[0]))
	h.must(errors.Join(os.RemoveAll(dir), os.WriteFile(dir, nil, 0o600)))
	h.must(h.takePolicy(changeDBAdmin(h.d, withGroup).Proofs()[1]))
	if err := h.applyPolicy(t.Context()); !errors.Is(err, errPolicyUnsaved) {
		t.Errorf("a revision that is not on the disk: %v", err)
	}
}

func TestPolicyApplyFailureIsReportedOnlyForCurrentRevision(t *testing.T) {
	h := newManualHost(t, nil)
	next := changeDBAdmin(h.d, withGroup).Proofs()[1]
	h.config.ApplyPolicy = func(context.Context) error {
		h.must(h.takePolicy(next)) // the revision is new only the first time
		return io.EOF
	}
	for _, want := range []bool{false, true} {
		err := h.applyPolicy(t.Context())
		isReported := slices.ContainsFunc(h.OwnFindings(), func(f finding.Finding) bool { return f.ID == finding.PolicyNotApplied })
		if (err != nil) != want || isReported != want {
			t.Errorf("got %v and the findings %v; want a failure: %v", err, h.OwnFindings(), want)
		}
	}
}

func TestPolicyRevisionReloadedFromDiskIsApplied(t *testing.T) {
	h := newManualHost(t, nil)
	select {
	case <-h.ledger.PolicyChanged():
	default:
	}
	h.must(errors.Join(h.config.AgentDir.PutPolicy(changeDBAdmin(h.d, withGroup)), h.ledger.Reload()))
	if len(h.ledger.PolicyChanged()) == 0 {
		t.Error("the agent does not learn of the revision")
	}
}

func TestPolicyApplyFailureIsReportedEvenIfRevisionsKeepArriving(t *testing.T) {
	h := newManualHost(t, nil)
	h.config.ApplyPolicy = func(context.Context) error {
		h.d.Chain = hosttest.NextRevision(h.d, func(*policy.Document) {})
		h.must(h.takePolicy(h.d.Chain.Proof(h.d.Chain.Ref().Revision)))
		return io.EOF
	}
	if first, second := h.applyPolicy(t.Context()), h.applyPolicy(t.Context()); first != nil || second == nil {
		t.Errorf("got %v, and then %v", first, second)
	}
}
