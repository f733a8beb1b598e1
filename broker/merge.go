package broker

import (
	"bytes"
	"slices"

	"pim-ssh/broker/statement"
)

// Merge returns the union of two grant proofs of the same request, with each signed payload once. If either proof is
// marked as ended, so is the result, with the earlier end. Proofs of different requests are a conflict. Merge verifies
// signatures only when one payload has two different sets of them, in order to keep the valid set.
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

// betterSigned returns a, or b when only b's signatures are valid, so that nobody can replace a good statement by one
// with broken signatures.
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
