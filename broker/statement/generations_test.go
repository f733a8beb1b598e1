package statement

import (
	"fmt"
	"testing"
)

// remember puts a body into a cache, under a payload of the given size that starts with a number.
func remember(v *verifiedProofs, b Body, number, size int) Proof {
	p := Proof{Payload: fmt.Appendf(nil, "%-*d", size, number)}
	v.put(Opened{Hash: p.Hash(), Body: b}, p)
	return p
}

func TestSignatureCacheEventuallyEvictsOldEntries(t *testing.T) {
	var v verifiedProofs
	first := remember(&v, Certificate{}, 0, 1)
	for n := 1; n <= 2*generationSize; n++ {
		if _, known := v.get(first); !known {
			t.Fatalf("it is forgotten after %d proofs", n)
		}
		remember(&v, Certificate{}, n, 1)
	}
	if _, known := v.get(first); known {
		t.Error("it is never forgotten")
	}
}

func TestSignatureCacheDoesNotKeepLargeMessagesExceptReportBatches(t *testing.T) {
	var v verifiedProofs
	batch := func(sequence uint64) Report {
		return Report{What: ReportsBatched, Sequence: sequence, Batch: []Routine{{}}}
	}
	for n, c := range []struct {
		body        Body
		size        int
		proof, kept bool
	}{
		{Certificate{}, maxRemembered, true, true},
		{Certificate{}, maxRemembered + 1, true, false},
		{Report{}, maxRemembered + 1, true, false},
		{Read{Head: Head{Kind: KindRead}}, 1, false, false},
		{batch(1), maxRemembered + 1, true, true},
		{batch(2), maxRemembered + 1, true, true},
	} {
		o, known := v.get(remember(&v, c.body, n, c.size))
		if known != c.proof || (o.Body != nil) != c.kept || (c.kept && fmt.Sprint(o.Body) != fmt.Sprint(c.body)) {
			t.Errorf("%T of %d bytes: known: %v, as %v", c.body, c.size, known, o.Body)
		}
	}
	if len(v.batches) != 2 {
		t.Errorf("%d batches are kept, want 2", len(v.batches))
	}
}
