package verifylog

import (
	"bytes"

	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// readAhead decodes events and verifies their signatures on other processors, some batches before take needs them. It
// decides nothing: the replay opens each proof itself, and finds it remembered.
type readAhead struct {
	take    func(index uint64, leaf []byte, event event.Event)
	filling []decoded
	filled  int // the bytes in filling
	started []chan []decoded
}

type decoded struct {
	index uint64
	leaf  []byte
	event event.Event // nil: not decoded
}

const (
	batchSize    = 256
	batchBytes   = 512 << 10 // reached first if events hold policies
	batchesAhead = 8
)

func (r *readAhead) add(index uint64, leaf []byte) {
	leaf = bytes.Clone(leaf) // or it would keep its whole bundle in memory while the next one is read
	r.filling = append(r.filling, decoded{index: index, leaf: leaf})
	r.filled += len(leaf)
	if len(r.filling) == batchSize || r.filled >= batchBytes {
		r.advance(batchesAhead)
	}
}

// advance starts the batch that is filling, and passes batches to take until only keep are left.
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
		batch[i].event, _ = event.Decode(d.leaf) // the replay names an error in its place
		if proof, carries := event.ProofOf(batch[i].event); carries {
			_, _ = statement.Open(proof)
		}
	}
	return batch
}
