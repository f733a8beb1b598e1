package history

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// This file handles the case that the next events for the history to read have already been archived and deleted. That
// happens if the broker is new, was down for a long time, or lost the history file.
//
// The broker then rebuilds the index from the archive snapshot and the remaining events. It copies the alert detector's
// state from another broker, and starts a fresh detector only if no broker has that state.

const (
	askEvery = time.Second
	// patience is how long a broker tries to get a copy of the history from the other brokers. The time counts only
	// while the cluster is available.
	patience = time.Minute
)

var errStillReading = broker.Refusef(broker.Unavailable, "try again in a minute", "this broker is still loading its audit log")

// exported is the part of the history that one broker copies from another.
type exported struct {
	Version  int
	Sum      statement.Hash // hash of the events that Detector was built from
	Detector *alert.Detector
	Retained map[uint64][]byte
	Subjects map[statement.Person][]Subject `json:",omitempty"`
}

// CheckExport checks that this history is complete enough to send to another broker, whose oldest event has the index
// "first". If this broker has no history of the archived events either, the error is of kind Missing.
func (h *History) CheckExport(first uint64) error {
	switch events := h.End().Events; {
	case events < h.First():
		return broker.Refusef(broker.Missing, "", "this broker has no history of the archived events")
	case events < first:
		return errStillReading
	}
	return nil
}

// Export encodes this history for another broker, which has no events before the given index. It contains what that
// broker cannot rebuild without them, such as the state of the alert detector.
func (h *History) Export(first uint64) ([]byte, error) {
	subjects, err := h.allSubjectsBefore(first)
	if err != nil {
		return nil, err
	}

	h.mu.RLock()
	defer h.mu.RUnlock()
	retained, err := h.neededBefore(first)
	if err != nil {
		return nil, err
	}
	sum, err := h.log.Sum(h.derived.Detector.Events)
	if err != nil {
		return nil, err
	}
	return json.Marshal(exported{fileVersion, sum, h.derived.Detector, retained, subjects})
}

func parseExport(data []byte) (exported, error) {
	for tokens := jsontext.NewDecoder(bytes.NewReader(data)); ; {
		token, err := tokens.ReadToken()
		if err == io.EOF {
			break
		}
		if err != nil || token.Kind() == 'n' { // reject null: the detector cannot handle nil maps or values
			return exported{}, errors.New("it is malformed")
		}
	}

	theirs := exported{Detector: alert.New(policyfile.DifferenceForAlert)}
	if json.Unmarshal(data, &theirs) != nil || theirs.Version != fileVersion {
		return exported{}, errors.New("it is malformed, or comes from a different version")
	}
	return theirs, theirs.Detector.Resume(policyfile.DifferenceForAlert)
}

// restart rebuilds the history, retrying until it succeeds or ctx ends.
func (r Runner) restart(ctx context.Context) {
	var working time.Time // the cluster has been available since this time
	for ctx.Err() == nil {
		err := r.Cluster.ReadLinearizable(ctx, func(*fsm.State) {})
		if err != nil || working.IsZero() {
			working = time.Now()
		}
		if err == nil {
			if err = r.restartOnce(ctx, time.Since(working) >= patience); err == nil {
				return
			}
			r.Log.Debug("cannot rebuild the history yet", "error", err)
		}
		backoff.Sleep(ctx, askEvery)
	}
}

func (r Runner) restartOnce(ctx context.Context, isLastTry bool) error {
	var failures []error
	for data, err := range r.Others(ctx, r.First()) {
		if err == nil {
			if err = r.restartFrom(ctx, data); err == nil {
				r.Log.Info("copied the alerts and baselines from another broker")
				return nil
			}
		}
		if broker.KindOf(err) != broker.Missing {
			failures = append(failures, err)
		}
	}

	if (len(failures) > 0 && !isLastTry) || ctx.Err() != nil {
		return errors.Join(append(failures, ctx.Err())...)
	}

	next, err := r.recall(nil)
	if err != nil {
		return err
	}
	r.Log.Warn("no broker has the alerts, baselines and eligibility review answers for the archived events; starting without them",
		"event", next.First, "error", errors.Join(failures...))
	r.replace(next)
	return nil
}

// restartFrom rebuilds the history from the result of another broker's Export.
func (r Runner) restartFrom(ctx context.Context, data []byte) error {
	theirs, err := parseExport(data)
	if err != nil {
		return err
	}
	// The other broker's history may cover events that this broker has not applied yet. Wait until this broker has
	// applied everything that is committed, which includes those events.
	if err := r.Cluster.ReadLinearizable(ctx, func(*fsm.State) {}); err != nil {
		return err
	}

	next, err := r.recall(theirs.Retained)
	for err == nil && next.Detector.Events < theirs.Detector.Events {
		var leaves [][]byte
		leaves, _, err = r.log.Events(next.Detector.Events, int(min(batchSize, theirs.Detector.Events-next.Detector.Events)))
		if err == nil && len(leaves) == 0 {
			err = errors.New("it covers more events than this broker has")
		}
		if err == nil {
			_, err = next.read(leaves)
		}
		err = errors.Join(err, ctx.Err())
	}
	if err != nil {
		return err
	}

	if sum, err := r.log.Sum(next.Detector.Events); err != nil || sum != theirs.Sum || !theirs.Detector.Fits(next.Detector) {
		return errors.New("it was built from different events")
	}

	next.Detector = theirs.Detector
	next.Subjects = theirs.Subjects
	r.replace(next)
	return nil
}

// recall starts a new history from the few archived events that are still available: those in the archive snapshot, and
// those in the "more" argument.
func (h *History) recall(more map[uint64][]byte) (derived, error) {
	c, err := h.log.ArchiveSnapshot()
	if err != nil {
		return derived{}, err
	}
	state, err := c.State()
	if err != nil {
		return derived{}, err
	}

	next := newDerived()
	leaves := map[uint64][]byte{}
	for index, leaf := range more {
		if index < c.Size() {
			leaves[index] = leaf
			next.Retained[index] = leaf
		}
	}
	for _, kept := range c.Kept() {
		leaves[kept.Index] = kept.Leaf
		delete(next.Retained, kept.Index)
	}

	for _, index := range lists.SortedKeys(leaves) {
		e, err := event.DecodeUnchecked(leaves[index])
		if _, isTheirs := next.Retained[index]; err != nil || e.Head().Index != index || (isTheirs && !mayBeRetained(e)) {
			return derived{}, fmt.Errorf("event %d is malformed", index)
		}
		next.Index.add(e, next.Detector.Recall(e), next.Detector.Document())
	}

	next.First = c.Size()
	next.Detector.Restart(standingOf(state))
	return next, nil
}

// mayBeRetained reports whether the history might keep a copy of this kind of event after it is archived (see
// neededBefore).
func mayBeRetained(e event.Event) bool {
	_, isAnswer := e.(*event.EligibilityReviewed)
	return isAnswer || summary.Of(e).Thread() != ""
}

func standingOf(state *fsm.State) alert.Standing {
	s := alert.Standing{Events: state.Index(), Rules: state.Rules(), At: state.Now(), Ended: map[broker.RequestID]statement.Time{},
		Reviews:  state.Reviews(),
		Enrolled: func(name statement.HostName) bool { _, is := state.Host(name); return is }}
	for _, r := range state.Requests() {
		s.Ended[r.ID] = r.ClosedAt
	}
	return s
}

func (r Runner) replace(next derived) {
	r.mu.Lock()
	r.derived = next
	r.mu.Unlock()
	if err := r.save(r.File); err != nil {
		r.Log.Warn("cannot save the history file; the next start will be slower", "error", err)
	}
}
