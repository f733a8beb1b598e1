package event

import (
	"bytes"
	"cmp"
	"encoding/json/v2"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Encode returns the event's canonical encoding, which is its leaf in the audit log.
func Encode(e Event) ([]byte, error) {
	data, err := json.Marshal(e, json.Deterministic(true))
	if err != nil {
		return nil, fmt.Errorf("event %s: %w", kindOf(e), err)
	}
	return data, nil
}

// Decode decodes one event of the audit log. It accepts only the canonical encoding. It checks that the event holds the
// right kind of signed message, but verifies no signatures.
//
// For an unknown version or kind of event, it returns ErrUnknownVersion, which makes a broker stop.
func Decode(data []byte) (Event, error) {
	var head struct {
		V    int              `json:"v"`
		Kind broker.EventKind `json:"kind"`
	}
	if err := json.Unmarshal(data, &head); err != nil {
		return nil, fmt.Errorf("event: %w", err)
	}
	if head.V != Version {
		return nil, fmt.Errorf("event version %d: %w", head.V, ErrUnknownVersion)
	}

	e, err := newEvent(head.Kind)
	if err != nil {
		return nil, err
	}
	err = statement.DecodeStrict(data, e)
	if err == nil {
		err = cmp.Or(CheckRulesIn(e), checkStatementKind(e))
	}
	if err != nil {
		return nil, fmt.Errorf("event %s: %w", head.Kind, err)
	}

	again, err := Encode(e)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(again, data) {
		return nil, fmt.Errorf("event %s: not in canonical form", head.Kind)
	}
	return e, nil
}

// DecodeUnchecked is Decode without its checks. Use it only for a leaf that is known to be exactly as the brokers wrote
// it.
func DecodeUnchecked(leaf []byte) (Event, error) {
	_, rest, _ := bytes.Cut(leaf, []byte(`"kind":"`))
	kind, _, _ := bytes.Cut(rest, []byte(`"`))
	e, err := newEvent(broker.EventKind(kind))
	if err != nil {
		return nil, err
	}
	return e, json.Unmarshal(leaf, e)
}

// MayBeKind is a fast filter that reports whether an encoded event may have one of the given kinds. It just searches
// the JSON for the bytes "kind":"NAME". User-supplied text cannot imitate those bytes, because quotes inside JSON
// strings are escaped.
func MayBeKind(leaf []byte, kinds ...broker.EventKind) bool {
	return slices.ContainsFunc(kinds,
		func(kind broker.EventKind) bool { return bytes.Contains(leaf, []byte(`"kind":"`+string(kind)+`"`)) })
}

// CheckRulesIn returns an error if an event sets a rules version that is invalid or newer than this build supports.
func CheckRulesIn(e Event) error {
	var rules, least int
	switch e := e.(type) {
	case *PolicyAdopted:
		if e.Index > 0 && e.Rules == 0 && e.Founding == 0 {
			return nil
		}
		if e.Index > 0 || e.Founding == 0 {
			return fmt.Errorf("event %d cannot start a deployment with rules version %d and founding policy revision %d", e.Index,
				e.Rules, e.Founding)
		}
		rules = e.Rules
		least = OldestRules
	case *RulesRaised:
		rules = e.Rules
		least = OldestRules + 1
	case *EpochBegun:
		rules = e.Rules
		least = OldestRules
	default:
		return nil
	}

	switch {
	case rules > Rules:
		return fmt.Errorf("rules version %d: %w", rules, ErrUnknownVersion)
	case rules < least:
		return fmt.Errorf("sets the invalid rules version %d", rules)
	}
	return nil
}

// checkStatementKind checks that an event carries the kind of signed message that its type requires.
func checkStatementKind(e Event) error {
	p, carries := ProofOf(e)
	if !carries {
		return nil
	}

	var head struct {
		Kind statement.Kind `json:"kind"`
	}
	if err := json.Unmarshal(p.Payload, &head); err != nil {
		return err
	}

	want := descriptionOf(e).message
	if refused, is := e.(*StatementRefused); is {
		want = refused.Statement
	}
	if head.Kind != want {
		return fmt.Errorf("carries a signed message of kind %.20q: expected %s", head.Kind, want)
	}
	return nil
}
