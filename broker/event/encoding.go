package event

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Encode returns the event's only valid encoding: the bytes of its leaf in the record.
func Encode(e Event) ([]byte, error) {
	data, err := json.Marshal(e, json.Deterministic(true))
	if err != nil {
		return nil, fmt.Errorf("event %s: %w", e.kind(), err)
	}
	return data, nil
}

// Decode reads a leaf strictly: it accepts only the one valid encoding, and checks that the proof in the event is
// of the right kind of statement. It verifies no signature. An unknown version or kind is ErrUnknownVersion, which
// stops a broker.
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
	empty, known := eventTypes[head.Kind]
	if !known {
		return nil, fmt.Errorf("event kind %.40q: %w", head.Kind, ErrUnknownVersion)
	}
	e := empty()
	err := statement.DecodeStrict(data, e)
	if err == nil {
		err = cmp.Or(checkRulesIn(e), checkStatementKind(e))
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

// DecodeUnchecked is Decode without its checks, for a leaf that is known to be the one that brokers wrote.
func DecodeUnchecked(leaf []byte) (Event, error) {
	_, rest, _ := bytes.Cut(leaf, []byte(`"kind":"`))
	kind, _, _ := bytes.Cut(rest, []byte(`"`))
	empty, known := eventTypes[broker.EventKind(kind)]
	if !known {
		return nil, fmt.Errorf("event kind %.40q: %w", kind, ErrUnknownVersion)
	}
	e := empty()
	return e, json.Unmarshal(leaf, e)
}

// MayBeKind reports whether a leaf can be an event of one of the kinds, without decoding it. Text inside an event
// cannot match, because its quotes are escaped.
func MayBeKind(leaf []byte, kinds ...broker.EventKind) bool {
	return slices.ContainsFunc(kinds,
		func(kind broker.EventKind) bool { return bytes.Contains(leaf, []byte(`"kind":"`+string(kind)+`"`)) })
}

// Kinds returns all kinds of events.
func Kinds() []broker.EventKind { return slices.Sorted(maps.Keys(eventTypes)) }

var eventTypes = map[broker.EventKind]func() Event{
	"RequestFiled":        newEvent[RequestFiled],
	"DecisionFiled":       newEvent[DecisionFiled],
	"RequestApproved":     newEvent[RequestApproved],
	"RequestDenied":       newEvent[RequestDenied],
	"RequestWithdrawn":    newEvent[RequestWithdrawn],
	"RequestExpired":      newEvent[RequestExpired],
	"GrantOpened":         newEvent[GrantOpened],
	"GrantReturned":       newEvent[GrantReturned],
	"GrantRevoked":        newEvent[GrantRevoked],
	"GrantLapsed":         newEvent[GrantLapsed],
	"CertificateIssued":   newEvent[CertificateIssued],
	"PolicyAdopted":       newEvent[PolicyAdopted],
	"PolicyAnnounced":     newEvent[PolicyAnnounced],
	"PolicyForked":        newEvent[PolicyForked],
	"RevisionProposed":    newEvent[RevisionProposed],
	"RevisionSigned":      newEvent[RevisionSigned],
	"RevisionDeclined":    newEvent[RevisionDeclined],
	"ProviderKeysChanged": newEvent[ProviderKeysChanged],
	"HostEnrolled":        newEvent[HostEnrolled],
	"HostRenewed":         newEvent[HostRenewed],
	"HostDropped":         newEvent[HostDropped],
	"HostReported":        newEvent[HostReported],
	"BrokerAdded":         newEvent[BrokerAdded],
	"BrokerRemoved":       newEvent[BrokerRemoved],
	"RulesRaised":         newEvent[RulesRaised],
	"EpochBegun":          newEvent[EpochBegun],
	"StatementRefused":    newEvent[StatementRefused],
	"GrantStarted":        newEvent[GrantStarted],
	"GrantReviewed":       newEvent[GrantReviewed],
	"EntryReviewed":       newEvent[EntryReviewed],
	"RenewalAsked":        newEvent[RenewalAsked],
	"FactorEnrolled":      newEvent[FactorEnrolled],
	"FactorReset":         newEvent[FactorReset],
	"FactorsResealed":     newEvent[FactorsResealed],
	"HostRemoved":         newEvent[HostRemoved],
	"KeysBlocked":         newEvent[KeysBlocked],
	"KeysUnblocked":       newEvent[KeysUnblocked],
	"SubjectBlocked":      newEvent[SubjectBlocked],
	"SubjectUnblocked":    newEvent[SubjectUnblocked],
	"GrantAlerted":        newEvent[GrantAlerted],
	"AlertsAcknowledged":  newEvent[AlertsAcknowledged],
	"EligibilityReviewed": newEvent[EligibilityReviewed],
	"DrillAnnounced":      newEvent[DrillAnnounced],
	"DiskFilling":         newEvent[DiskFilling],
	"RecordArchived":      newEvent[RecordArchived],
	"BudgetSpent":         newEvent[BudgetSpent],
	"RefusalsSummed":      newEvent[RefusalsSummed],
	"NotifyTested":        newEvent[NotifyTested],
}

func newEvent[T any, E interface {
	*T
	Event
}]() Event {
	return E(new(T))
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
			return fmt.Errorf("event %d cannot start a deployment with rules version %d and founding policy revision %d", e.Index,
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
		return fmt.Errorf("rules version %d: %w", rules, ErrUnknownVersion)
	case rules < least:
		return fmt.Errorf("sets the invalid rules version %d", rules)
	}
	return nil
}

// checkStatementKind checks that the proof in an event is of the kind of statement that belongs there.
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
	if want := statementKind(e); head.Kind != want {
		return fmt.Errorf("carries a signed message of kind %.20q: expected %s", head.Kind, want)
	}
	return nil
}

// ProofOf returns the statement that an event records. Events without one follow from the event before them, or from
// time alone (RequestExpired, GrantLapsed).
func ProofOf(e Event) (statement.Proof, bool) {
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
	case *RevisionProposed:
		return e.Proof, true
	case *RevisionSigned:
		return e.Proof, true
	case *RevisionDeclined:
		return e.Proof, true
	case *HostEnrolled:
		return e.Proof, true
	case *HostRenewed:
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
	case *SubjectBlocked:
		return e.Proof, true
	case *SubjectUnblocked:
		return e.Proof, true
	case *AlertsAcknowledged:
		return e.Proof, true
	case *EligibilityReviewed:
		return e.Proof, true
	case *RecordArchived:
		return e.Proof, true
	case *DrillAnnounced:
		return e.Proof, true
	case *NotifyTested:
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
	case *DecisionFiled, *RevisionDeclined:
		return statement.KindDecision
	case *RequestWithdrawn, *GrantReturned, *GrantRevoked:
		return statement.KindEnd
	case *CertificateIssued:
		return statement.KindCertificate
	case *PolicyAdopted, *PolicyAnnounced, *PolicyForked, *RevisionProposed, *RevisionSigned:
		return statement.KindPolicy
	case *HostEnrolled, *HostRenewed:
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
	case *SubjectBlocked, *SubjectUnblocked:
		return statement.KindSubjectBlock
	case *AlertsAcknowledged:
		return statement.KindAcknowledgement
	case *EligibilityReviewed:
		return statement.KindAttestation
	case *RecordArchived:
		return statement.KindArchive
	case *DrillAnnounced:
		return statement.KindDrill
	case *NotifyTested:
		return statement.KindNotifyTest
	default:
		return ""
	}
}
