package fsm

import (
	"bytes"
	"os"
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
)

// These tests fail if a step of the recipe in broker/rules/event/doc.go was skipped.

// notApplied lists the kinds of events that need no case in State.apply. countSpending applies BudgetSpent.
var notApplied = []broker.EventKind{"AlertsAcknowledged", "BudgetSpent", "DrillAnnounced", "NotifyTested", "RefusalsSummed"}

func TestEveryKindOfEventIsApplied(t *testing.T) {
	source, err := os.ReadFile("evolve.go")
	if err != nil {
		t.Fatal(err)
	}
	_, apply, _ := bytes.Cut(source, []byte("func (s *State) apply("))
	apply, _, _ = bytes.Cut(apply, []byte("\n}\n"))
	for _, kind := range event.Kinds() {
		hasCase := bytes.Contains(apply, []byte("case *event."+kind+":"))
		if hasCase == slices.Contains(notApplied, kind) {
			t.Errorf("%s must be either a case in State.apply or in notApplied", kind)
		}
	}
}

// eachDecision calls check for each command of everyKind that caused events, with the state before them.
func eachDecision(t *testing.T, check func(*State, Command, []event.Event)) {
	dep := everyKind(t)
	s := NewState()
	for _, c := range dep.commands {
		decided, _ := Decide(s, c)
		if len(decided.Events) > 0 {
			check(s, c, decided.Events)
		}
		for _, e := range decided.Events {
			Evolve(s, e)
		}
	}
	if s.Digest() != dep.state.Digest() {
		t.Fatal("the same commands gave another state")
	}
}

// Otherwise audit verify would call the event forged.
func TestEveryRaftCommandCanBeReconstructedFromItsFirstEvent(t *testing.T) {
	eachDecision(t, func(_ *State, c Command, events []event.Event) {
		first := events[0]
		want := c.Kind
		if event.HasPolicy(first) { // also if a Tick ended its delay
			want = AdoptPolicy
		}
		got, err := CommandOf(first)
		if err != nil || got.Kind != want {
			t.Errorf("CommandOf(%s) is %s, want %s (%v)", first.Head().Kind, got.Kind, want, err)
		}
	})
}

// A broker of an earlier release would stop at the event.
func TestNewKindsOfEventAreNeverLoggedUnderOldRules(t *testing.T) {
	const rulesWithoutNewKinds = 7
	known := kinds(everyKindOfRules6(t).events)
	eachDecision(t, func(s *State, c Command, events []event.Event) {
		for _, kind := range kinds(events) {
			if slices.Contains(known, kind) {
				continue
			}
			known = append(known, kind)
			inForce := s.cluster.Rules
			s.cluster.Rules = max(inForce-1, rulesWithoutNewKinds)
			decided, _ := Decide(s, c.WithRulesOf(s))
			if slices.Contains(kinds(decided.Events), kind) {
				t.Errorf("%s also happens under rules %d", kind, s.Rules())
			}
			s.cluster.Rules = inForce
		}
	})
}
