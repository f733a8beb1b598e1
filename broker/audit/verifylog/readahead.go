package verifylog

import (
	"bytes"

	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// readAhead decodes events and verifies their signatures in parallel, a few batches ahead of the replay. It only makes
// the replay faster: the replay still checks each signed message itself, but finds the signature already in the cache.
type readAhead struct {
	take    func(index uint64, leaf []byte, event event.Event)
	filling []decoded
	filled  int // the size of the current batch in bytes
	started []chan []decoded
}

type decoded struct {
	index uint64
	leaf  []byte
	event event.Event // the decoded leaf; nil if decoding was left to the replay
}

const (
	batchSize    = 256
	batchBytes   = 512 << 10 // ends a batch early if its events are large, such as policies
	batchesAhead = 8
)

func (r *readAhead) add(index uint64, leaf []byte) {
	leaf = bytes.Clone(leaf) // a subslice would keep its whole bundle in memory while the next is read
	r.filling = append(r.filling, decoded{index: index, leaf: leaf})
	r.filled += len(leaf)
	if len(r.filling) == batchSize || r.filled >= batchBytes {
		r.advance(batchesAhead)
	}
}

// advance starts decoding the current batch in the background. Then, for as long as more than "keep" batches are
// pending, it waits for the oldest batch and passes its events to r.take.
func (r *readAhead) advance(keep int) {
	batch := r.filling
	done := make(chan []decoded, 1)
	r.filling = nil
	r.started = append(r.started, done)
	r.filled = 0

	go func() { done <- decodeAll(batch) }()
	for ; len(r.started) > keep; r.started = r.started[1:] {
		for _, d := range <-r.started[0] {
			r.take(d.index, d.leaf, d.event)
		}
	}
}

func decodeAll(batch []decoded) []decoded {
	for i, d := range batch {
		if !bytes.Contains(d.leaf, []byte(`"proof":{`)) {
			continue
		}
		batch[i].event, _ = event.Decode(d.leaf) // the replay reports any error when it reaches this event
		if proof, carries := event.ProofOf(batch[i].event); carries {
			_, _ = statement.Open(proof)
		}
	}
	return batch
}
