package statement

import (
	"encoding/json/v2"
	"errors"
	"fmt"
)

// Open is like OpenAs, but accepts any kind of statement except a policy. It is for brokers and readers of the audit
// log. Code that expects one kind uses OpenAs, so that no other kind's decoder sees the bytes.
func Open(p Proof) (Opened, error) { return openCached(p, decodeAny) }

// decodeAny reads a payload as the kind that it names.
func decodeAny(payload []byte) (Body, error) {
	if len(payload) > MaxPayload {
		return nil, fmt.Errorf("%d bytes is over the limit of %d", len(payload), MaxPayload)
	}
	if b, err := decodeKind(claimedKind(payload), payload); err == nil {
		return b, nil
	}
	var head struct { // decode again to produce a more precise error
		Kind Kind `json:"kind"`
	}
	if err := json.Unmarshal(payload, &head); err != nil {
		return nil, err
	}
	return decodeKind(head.Kind, payload)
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
