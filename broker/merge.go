package broker

import (
	"bytes"
	"slices"

	"pim-ssh/broker/statement"
)

// Merge combines the signed messages of two grant proofs for the same request, without duplicates. If either proof is
// marked as ended, so is the result, with the earlier end. Proofs for different requests give a Conflict error.
//
// Merge normally verifies no signatures. But if both proofs have the same message with different signatures, it keeps
// the copy whose signatures are valid.
func Merge(a, b Dossier) (Dossier, error) {
	if a.Request.Hash() != b.Request.Hash() {
		return Dossier{}, Refuse(Conflict, "dossiers-differ", a.Stem().Request(), b.Stem().Request())
	}
	return Dossier{
		Request:      betterSigned[statement.Request](a.Request, b.Request),
		Decisions:    union[statement.Decision](a.Decisions, b.Decisions),
		Certificates: union[statement.Certificate](a.Certificates, b.Certificates),
		Ended:        earlierEnd(a.Ended, b.Ended),
	}, nil
}

func union[B statement.Body](a, b []statement.Proof) []statement.Proof {
	sum := slices.Clone(a)
	for _, p := range b {
		at := slices.IndexFunc(sum, func(q statement.Proof) bool { return bytes.Equal(p.Payload, q.Payload) })
		if at < 0 {
			sum = append(sum, p)
			continue
		}
		sum[at] = betterSigned[B](sum[at], p)
	}
	return sum
}

// betterSigned chooses between two copies of the same message. It returns the first copy, unless only the second has
// valid signatures. A copy with broken signatures can therefore never replace a good one.
func betterSigned[B statement.Body](a, b statement.Proof) statement.Proof {
	if slices.EqualFunc(a.Signatures, b.Signatures, bytes.Equal) {
		return a
	}
	if _, _, err := statement.OpenAs[B](a); err == nil {
		return a
	}
	if _, _, err := statement.OpenAs[B](b); err == nil {
		return b
	}
	return a
}

func earlierEnd(a, b *Ended) *Ended {
	switch {
	case a == nil:
		return b
	case b == nil || a.At <= b.At:
		return a
	default:
		return b
	}
}
