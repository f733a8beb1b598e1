package verifylog

import (
	"bytes"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/archive/carryover"
	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
)

// Replay decides a record again. Every event with a statement is decided as the brokers did, at the event's time, and
// must be the result, like the events that follow from it. That verifies the statement's signatures, and a grant opens
// only when the policy in force at that time proves it. Use NewReplayAfter.
type Replay struct {
	state  *fsm.State
	now    statement.Time // the auditor's clock: no event may be later
	due    []event.Event  // events that must follow from the latest statement
	counts Counts
	// The first event of this epoch with a time in the future. A later restore corrects the clock, and clears this.
	future *tiles.Fault
}

// Counts is how much was decided again.
type Counts struct {
	Events     uint64 `json:"events"`
	Statements uint64 `json:"statements"`          // signatures verified, refused statements included
	Grants     uint64 `json:"grants"`              // proven under the policy in force when they were opened
	Refused    uint64 `json:"refused"`             // statements that were refused, and rightly
	ByPasskey  uint64 `json:"by_passkey,omitzero"` // of Statements
}

// NewReplayAfter returns a Replay that continues from an archive snapshot. With nil, it starts before the first event
// and cannot fail.
func NewReplayAfter(from *carryover.Carryover, now statement.Time) (*Replay, error) {
	state, err := from.State()
	return &Replay{state: state, now: now}, err
}

// State returns the state after the events so far. The caller must not change it.
func (r *Replay) State() *fsm.State { return r.state }

// Counts returns the counts so far.
func (r *Replay) Counts() Counts { return r.counts }

// Take decides the next event again and applies it to the state. After an error the Replay cannot go on.
func (r *Replay) Take(leaf []byte) (event.Event, error) { return r.takeDecoded(leaf, nil) }

// takeDecoded is Take with the result of event.Decode, or with nil if the caller has none.
func (r *Replay) takeDecoded(leaf []byte, e event.Event) (event.Event, error) {
	e, err := r.take(leaf, e)
	if err != nil && r.future != nil && e != nil && e.Head().Index == r.future.Index {
		err = r.future.Err // which explains the other error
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
	fsm.Evolve(r.state, e)
	r.count(e)
	return e, nil
}

// expects reports whether a leaf is exactly the event that follows from the last statement. It needs no decoding then.
func (r *Replay) expects(leaf []byte) bool {
	if len(r.due) == 0 {
		return false
	}
	want, err := event.Encode(r.due[0])
	return err == nil && bytes.Equal(want, leaf)
}

// Done returns an error when the record ends before all events that follow from its last statement: commands are recorded
// whole.
func (r *Replay) Done() error {
	if len(r.due) == 0 {
		return nil
	}
	return fmt.Errorf("the audit log was truncated: it ends before the %s event that must follow its last signed message",
		r.due[0].Head().Kind)
}

// checkPlace checks an event's index and time.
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

// decide computes the events that must stand here, from the first of them.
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

// withRules gives a command the rules by which the event was decided. The first event names them. A statement that
// raises the rules is decided by the new ones, unless it is refused.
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

// checkSame compares an event with the one that must stand here. The wording of a refusal may differ in logs of rules
// 4.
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
