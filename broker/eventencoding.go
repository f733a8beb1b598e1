package broker

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/statement"
)

// EncodeEvent returns the event's only valid encoding: the bytes of its leaf in the record.
func EncodeEvent(e Event) ([]byte, error) {
	data, err := json.Marshal(e, json.Deterministic(true))
	if err != nil {
		return nil, fmt.Errorf("event %s: %w", e.kind(), err)
	}
	return data, nil
}

// DecodeEvent reads a leaf strictly: it accepts only the one valid encoding, and checks that the proof in the event is
// of the right kind of statement. It verifies no signature. An unknown version or kind is ErrUnknownVersion, for which
// MustStop is true.
func DecodeEvent(data []byte) (Event, error) {
	var head struct {
		V    int       `json:"v"`
		Kind EventKind `json:"kind"`
	}
	if err := json.Unmarshal(data, &head); err != nil {
		return nil, fmt.Errorf("event: %w", err)
	}
	if head.V != EventVersion {
		return nil, fmt.Errorf("event version %d: %w", head.V, ErrUnknownVersion)
	}
	decode, known := eventDecoders[head.Kind]
	if !known {
		return nil, fmt.Errorf("event kind %.40q: %w", head.Kind, ErrUnknownVersion)
	}
	e, err := decode(data)
	if err != nil {
		return nil, fmt.Errorf("event %s: %w", head.Kind, err)
	}
	again, err := EncodeEvent(e)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(again, data) {
		return nil, fmt.Errorf("event %s: not in canonical form", head.Kind)
	}
	return e, nil
}

// MayBeKind reports whether a leaf can be an event of one of the kinds, without decoding it. Text inside an event
// cannot match, because its quotes are escaped.
func MayBeKind(leaf []byte, kinds ...EventKind) bool {
	return slices.ContainsFunc(kinds,
		func(kind EventKind) bool { return bytes.Contains(leaf, []byte(`"kind":"`+string(kind)+`"`)) })
}

var eventDecoders = map[EventKind]func([]byte) (Event, error){
	"RequestFiled":      decodeEvent[RequestFiled],
	"DecisionFiled":     decodeEvent[DecisionFiled],
	"RequestApproved":   decodeEvent[RequestApproved],
	"RequestDenied":     decodeEvent[RequestDenied],
	"RequestWithdrawn":  decodeEvent[RequestWithdrawn],
	"RequestExpired":    decodeEvent[RequestExpired],
	"GrantOpened":       decodeEvent[GrantOpened],
	"GrantReturned":     decodeEvent[GrantReturned],
	"GrantRevoked":      decodeEvent[GrantRevoked],
	"GrantLapsed":       decodeEvent[GrantLapsed],
	"CertificateIssued": decodeEvent[CertificateIssued],
	"PolicyAdopted":     decodeEvent[PolicyAdopted],
	"PolicyAnnounced":   decodeEvent[PolicyAnnounced],
	"PolicyForked":      decodeEvent[PolicyForked],
	"HostEnrolled":      decodeEvent[HostEnrolled],
	"HostReported":      decodeEvent[HostReported],
	"BrokerAdded":       decodeEvent[BrokerAdded],
	"BrokerRemoved":     decodeEvent[BrokerRemoved],
	"RulesRaised":       decodeEvent[RulesRaised],
	"EpochBegun":        decodeEvent[EpochBegun],
	"StatementRefused":  decodeEvent[StatementRefused],
	"GrantStarted":      decodeEvent[GrantStarted],
	"GrantReviewed":     decodeEvent[GrantReviewed],
	"EntryReviewed":     decodeEvent[EntryReviewed],
	"RenewalAsked":      decodeEvent[RenewalAsked],
	"FactorEnrolled":    decodeEvent[FactorEnrolled],
	"FactorReset":       decodeEvent[FactorReset],
	"HostRemoved":       decodeEvent[HostRemoved],
	"KeysBlocked":       decodeEvent[KeysBlocked],
	"KeysUnblocked":     decodeEvent[KeysUnblocked],
}

func decodeEvent[T any, E interface {
	*T
	Event
}](data []byte) (Event, error) {
	e := E(new(T))
	if err := statement.DecodeStrict(data, e); err != nil {
		return nil, err
	}
	if err := checkRulesIn(e); err != nil {
		return nil, err
	}
	return e, checkStatementKind(e)
}

// checkRulesIn checks that this code knows the rules that an event puts in force.
func checkRulesIn(e Event) error {
	var rules, least int
	switch e := e.(type) {
	case *PolicyAdopted:
		if e.Index > 0 && e.Rules == 0 && e.Founding == 0 {
			return nil
		}
		if e.Index > 0 || e.Founding == 0 {
			return fmt.Errorf("event %d begins a deployment under rules %d, founded on policy revision %d", e.Index,
				e.Rules, e.Founding)
		}
		rules, least = e.Rules, OldestRules
	case *RulesRaised:
		rules, least = e.Rules, OldestRules+1
	case *EpochBegun:
		rules, least = e.Rules, OldestRules
	default:
		return nil
	}
	switch {
	case rules > Rules:
		return fmt.Errorf("rules %d: %w", rules, ErrUnknownVersion)
	case rules < least:
		return fmt.Errorf("puts rules %d in force", rules)
	}
	return nil
}

// checkStatementKind checks that the proof in an event is of the kind of statement that belongs there.
func checkStatementKind(e Event) error {
	p, carries := ProofIn(e)
	if !carries {
		return nil
	}
	var head struct {
		Kind statement.Kind `json:"kind"`
	}
	if err := json.Unmarshal(p.Payload, &head); err != nil {
		return err
	}
	if want := statementKind(e); head.Kind != want {
		return fmt.Errorf("carries a %.20q statement: want %s", head.Kind, want)
	}
	return nil
}

// ProofIn returns the statement that an event records. Events without one follow from the event before them, or from
// time alone (RequestExpired, GrantLapsed).
func ProofIn(e Event) (statement.Proof, bool) {
	switch e := e.(type) {
	case *RequestFiled:
		return e.Proof, true
	case *DecisionFiled:
		return e.Proof, true
	case *RequestWithdrawn:
		return e.Proof, true
	case *GrantReturned:
		return e.Proof, true
	case *GrantRevoked:
		return proofIfAny(e.Proof)
	case *CertificateIssued:
		return proofIfAny(e.Proof)
	case *PolicyAdopted:
		return e.Proof, true
	case *PolicyAnnounced:
		return e.Proof, true
	case *PolicyForked:
		return e.Proof, true
	case *HostEnrolled:
		return e.Proof, true
	case *HostReported:
		return e.Proof, true
	case *BrokerAdded:
		return e.Proof, true
	case *BrokerRemoved:
		return e.Proof, true
	case *RulesRaised:
		return e.Proof, true
	case *EpochBegun:
		return e.Proof, true
	case *StatementRefused:
		return e.Proof, true
	case *GrantReviewed:
		return e.Proof, true
	case *EntryReviewed:
		return e.Proof, true
	case *RenewalAsked:
		return e.Proof, true
	case *FactorEnrolled:
		return e.Proof, true
	case *FactorReset:
		return e.Proof, true
	case *HostRemoved:
		return e.Proof, true
	case *KeysBlocked:
		return e.Proof, true
	case *KeysUnblocked:
		return e.Proof, true
	default:
		return statement.Proof{}, false
	}
}

func proofIfAny(p *statement.Proof) (statement.Proof, bool) {
	if p == nil {
		return statement.Proof{}, false
	}
	return *p, true
}

func statementKind(e Event) statement.Kind {
	switch e := e.(type) {
	case *RequestFiled:
		return statement.KindRequest
	case *DecisionFiled:
		return statement.KindDecision
	case *RequestWithdrawn, *GrantReturned, *GrantRevoked:
		return statement.KindEnd
	case *CertificateIssued:
		return statement.KindCertificate
	case *PolicyAdopted, *PolicyAnnounced, *PolicyForked:
		return statement.KindPolicy
	case *HostEnrolled:
		return statement.KindEnrolment
	case *HostReported:
		return statement.KindReport
	case *BrokerAdded, *BrokerRemoved, *RulesRaised:
		return statement.KindCluster
	case *EpochBegun:
		return statement.KindRestore
	case *StatementRefused:
		return e.Statement
	case *GrantReviewed, *EntryReviewed:
		return statement.KindReview
	case *RenewalAsked:
		return statement.KindRenewal
	case *FactorEnrolled, *FactorReset:
		return statement.KindFactor
	case *HostRemoved:
		return statement.KindRemoval
	case *KeysBlocked, *KeysUnblocked:
		return statement.KindBlock
	default:
		return ""
	}
}
