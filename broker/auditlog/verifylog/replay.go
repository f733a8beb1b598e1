package verifylog

import (
	"bytes"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// Replay repeats the brokers' decisions for an audit log. Each signed message is decided again at the time of its
// event, and the result must equal the logged events. That verifies the message's signatures, and ensures that each
// grant was valid under the policy of its time. Create one with NewReplayAfter.
type Replay struct {
	state  *fsm.State
	now    statement.Time // the auditor's clock: no event may be later
	latest fsm.Decided    // the decision on the latest signed message
	due    []event.Event  // the events still expected from that message
	counts Counts
	// The error for the first event that is dated in the future, or nil. It is held back until the end of the log,
	// because a later restore from backup corrects the time and clears it.
	future *tiles.Fault
}

// Counts says how much of the audit log was replayed.
type Counts struct {
	Events     uint64 `json:"events"`
	Statements uint64 `json:"statements"`          // signed messages that were verified, including refused ones
	Grants     uint64 `json:"grants"`              // grants that were proved under the policy in force when they opened
	Refused    uint64 `json:"refused"`             // signed messages that were correctly refused
	ByPasskey  uint64 `json:"by_passkey,omitzero"` // how many of Statements were signed with a passkey
}

// NewReplayAfter returns a Replay that continues from an archive snapshot. With nil, it starts before the first event
// and cannot fail.
func NewReplayAfter(from *carryover.Snapshot, now statement.Time) (*Replay, error) {
	state, err := from.State()
	return &Replay{state: state, now: now}, err
}

// State returns the state after the events so far. The caller must not change it.
func (r *Replay) State() *fsm.State { return r.state }

// Counts returns the counts so far.
func (r *Replay) Counts() Counts { return r.counts }

// Take replays the next event and applies it to the state. After an error the Replay cannot continue.
func (r *Replay) Take(leaf []byte) (event.Event, error) { return r.takeDecoded(leaf, nil) }

// takeDecoded is like Take, for a caller that may already have decoded the leaf into e. If e is nil, the leaf is
// decoded here.
func (r *Replay) takeDecoded(leaf []byte, e event.Event) (event.Event, error) {
	e, err := r.take(leaf, e)
	if err != nil && r.future != nil && e != nil && e.Head().Index == r.future.Index {
		err = r.future.Err // The event is also dated in the future. Report that instead, because it is the root cause.
	}
	return e, err
}

func (r *Replay) take(leaf []byte, e event.Event) (_ event.Event, err error) {
	expected := r.expects(leaf)
	if expected {
		e = r.due[0]
	} else if e == nil {
		if e, err = event.Decode(leaf); err != nil {
			return nil, fmt.Errorf("is not a valid event: %w", err)
		}
	}

	if err := r.checkPlace(e); err != nil {
		return e, err
	}
	if len(r.due) == 0 {
		if err := r.decide(e); err != nil {
			return e, err
		}
	}
	if !expected {
		if err := checkSame(r.due[0], e, leaf); err != nil {
			return e, err
		}
	}

	r.due = r.due[1:]
	r.latest.Evolve(r.state, e)
	r.count(e)
	return e, nil
}

// expects reports whether a leaf is exactly the next expected event, in which case it need not be decoded.
func (r *Replay) expects(leaf []byte) bool {
	if len(r.due) == 0 {
		return false
	}
	want, err := event.Encode(r.due[0])
	return err == nil && bytes.Equal(want, leaf)
}

// Done checks that the log does not end midway through the events that its last signed message caused. Brokers always
// write those events together, so such a log must have been truncated.
func (r *Replay) Done() error {
	if len(r.due) == 0 {
		return nil
	}
	return fmt.Errorf("the audit log was truncated: it ends before the %s event that must follow its last signed message",
		r.due[0].Head().Kind)
}

// checkPlace checks that an event has the next index, and is not dated before the previous event unless it is a
// restore. It records a date in the future in r.future.
func (r *Replay) checkPlace(e event.Event) error {
	head := e.Head()
	_, begins := e.(*event.EpochBegun)
	if begins {
		r.future = nil
	}

	switch {
	case head.Index != r.state.Index():
		return fmt.Errorf("claims to be event %d: events were removed, inserted or reordered", head.Index)
	case head.At < r.state.Now() && !begins:
		return fmt.Errorf("has the timestamp %s, earlier than the previous event (%s), but brokers never write "+
			"decreasing timestamps", head.At,
			r.state.Now())
	case head.At > r.now.Add(broker.MaxAhead) && r.future == nil:
		err := fmt.Errorf("has the timestamp %s, which is in the future (the local time is %s): the leader's clock was "+
			"ahead, or this computer's is behind", head.At, r.now)
		r.future = &tiles.Fault{Index: head.Index, Why: err.Error(), Err: err}
	}
	return nil
}

// decide rebuilds the command whose first event is e, decides it again, and stores the expected events in r.due.
func (r *Replay) decide(e event.Event) error {
	head := e.Head()
	command, err := fsm.CommandOf(e)
	if err != nil {
		return fmt.Errorf("%s: its signed message is invalid: %w", head.Kind, err)
	}

	_, carries := event.ProofOf(e)
	decided, err := fsm.Decide(r.state, r.withRules(command, e))
	switch {
	case len(decided.Events) > 0:
		r.latest = decided
		r.due = decided.Events
		return nil
	case carries && err != nil:
		return fmt.Errorf("%s: its signed message should have been refused at %s: %w", head.Kind, head.At, err)
	case carries:
		return fmt.Errorf("%s: its signed message was already accepted, so it appears twice in the audit log", head.Kind)
	default:
		return fmt.Errorf("%s: this event was forged: neither a signed message nor an expiry causes it", head.Kind)
	}
}

// withRules fills in the parts of a command that are not in its signed message, so that the replay makes the same
// decision as the brokers did. Those parts are the rules version, and the results of checks that only the receiving
// broker could make, which are copied from the event.
//
// The initial rules version comes from the log's first event. A message that raises the rules version is replayed under
// the new version if it was accepted, and under the old version if it was refused.
func (r *Replay) withRules(command fsm.Command, e event.Event) fsm.Command {
	command = command.WithRulesOf(r.state)
	command.Checks = event.ChecksOf(e)
	command.Starts = event.StartChecksOf(e)
	switch e := e.(type) {
	case *event.PolicyAdopted:
		if e.Index == 0 {
			command.Rules = e.Rules
			command.Founding = e.Founding
		}
	case *event.StatementRefused:
		command.Rules = r.state.Rules()
	}
	return command
}

// checkSame compares a logged event with the expected one. In logs written under rules version 4, the wording of a
// refusal may differ.
func checkSame(want, have event.Event, leaf []byte) error {
	refused, isRefused := want.(*event.StatementRefused)
	recorded, hasRefusal := have.(*event.StatementRefused)
	if isRefused && hasRefusal && refused.Why.Code == "" && recorded.Why.Code == "" && recorded.Hint != nil {
		again := *refused
		again.Why = recorded.Why
		again.Hint = recorded.Hint
		want = &again
	}

	encoded, err := event.Encode(want)
	if err != nil {
		return err
	}
	if bytes.Equal(encoded, leaf) {
		return nil
	}

	kind := have.Head().Kind
	switch {
	case isRefused && !hasRefusal:
		return fmt.Errorf("%s: its signed message should have been refused: %s", kind, refused.Why)
	case hasRefusal && !isRefused:
		return fmt.Errorf("%s: its signed message should not have been refused: expected a %s event", kind, want.Head().Kind)
	case want.Head().Kind != kind:
		return fmt.Errorf("%s: expected a %s event here: an event was removed, inserted or forged", kind,
			want.Head().Kind)
	default:
		return fmt.Errorf("%s: this event was forged: it does not match the signed messages", kind)
	}
}

func (r *Replay) count(e event.Event) {
	r.counts.Events++
	if proof, carries := event.ProofOf(e); carries {
		r.counts.Statements++
		if event.PasskeyOf(proof).ByPasskey() {
			r.counts.ByPasskey++
		}
	}
	switch e.(type) {
	case *event.GrantOpened:
		r.counts.Grants++
	case *event.StatementRefused:
		r.counts.Refused++
	}
}
