package statement

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/go-json-experiment/json"
)

// DecodeStrict reads exactly one JSON value in UTF-8. It refuses unknown, duplicate and case-variant members, and data
// after the value. The caller limits the size first.
func DecodeStrict(data []byte, into any) error {
	return json.Unmarshal(data, into, json.RejectUnknownMembers(true))
}

// Encode checks a body and returns its canonical payload.
func Encode(b Body) ([]byte, error) {
	if b == nil {
		return nil, errors.New("the signed message has no body")
	}
	kind := b.Header().Kind
	if err := b.check(); err != nil {
		return nil, fmt.Errorf("%.20s: %w", kind, err)
	}
	payload, err := json.Marshal(b, json.Deterministic(true))
	if err != nil {
		return nil, fmt.Errorf("%.20s: %w", kind, err)
	}
	if len(payload) > MaxPayload {
		return nil, fmt.Errorf("%.20s: %d bytes is over the limit of %d", kind, len(payload), MaxPayload)
	}
	return payload, nil
}

// decode reads a payload of any kind, and refuses every encoding but the canonical one.
func decode(payload []byte) (Body, error) {
	if len(payload) > MaxPayload {
		return nil, fmt.Errorf("%d bytes is over the limit of %d", len(payload), MaxPayload)
	}
	var head struct {
		Kind Kind `json:"kind"`
	}
	if rest, canonical := bytes.CutPrefix(payload, []byte(`{"v":1,"kind":"`)); canonical { // saves one pass
		kind, _, _ := bytes.Cut(rest, []byte(`"`))
		if b, err := decodeCanonical(Kind(kind), payload); err == nil {
			return b, nil
		}
	}
	if err := json.Unmarshal(payload, &head); err != nil {
		return nil, err
	}
	return decodeCanonical(head.Kind, payload)
}

func decodeCanonical(kind Kind, payload []byte) (Body, error) {
	b, err := decodeKind(kind, payload)
	if err != nil {
		return nil, err
	}
	again, err := Encode(b)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(again, payload) {
		return nil, fmt.Errorf("%s: not in canonical form", kind)
	}
	return b, nil
}

func decodeKind(kind Kind, payload []byte) (Body, error) {
	switch kind {
	case KindRequest:
		return decodeAs[Request](payload)
	case KindDecision:
		return decodeAs[Decision](payload)
	case KindCertificate:
		return decodeAs[Certificate](payload)
	case KindEnd:
		return decodeAs[End](payload)
	case KindSession:
		return decodeAs[Session](payload)
	case KindRead:
		return decodeAs[Read](payload)
	case KindHostToken:
		return decodeAs[HostToken](payload)
	case KindEnrolment:
		return decodeAs[Enrolment](payload)
	case KindReport:
		return decodeAs[Report](payload)
	case KindCluster:
		return decodeAs[Cluster](payload)
	case KindRestore:
		return decodeAs[Restore](payload)
	case KindFactor:
		return decodeAs[Factor](payload)
	case KindReview:
		return decodeAs[Review](payload)
	case KindRenewal:
		return decodeAs[Renewal](payload)
	case KindRemoval:
		return decodeAs[Removal](payload)
	case KindBlock:
		return decodeAs[Block](payload)
	case KindAcknowledgement:
		return decodeAs[Acknowledgement](payload)
	case KindAttestation:
		return decodeAs[Attestation](payload)
	case KindNotifyTest:
		return decodeAs[NotifyTest](payload)
	case KindSubjectBlock:
		return decodeAs[SubjectBlock](payload)
	case KindDrill:
		return decodeAs[Drill](payload)
	case KindArchive:
		return decodeAs[Archive](payload)
	case KindPolicy:
		return nil, errors.New("policy: a revision must be verified against the policy history, not as an ordinary " +
			"signed message")
	default:
		return nil, fmt.Errorf("unknown kind %.20q", kind)
	}
}

func decodeAs[T Body](payload []byte) (Body, error) {
	var b T
	if err := DecodeStrict(payload, &b); err != nil {
		return nil, err
	}
	return b, nil
}
