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
	started []chan []decoded
}

type decoded struct {
	index uint64
	leaf  []byte
	event event.Event // nil: not decoded
}

const (
	batchSize    = 256
	batchesAhead = 8
)

func (r *readAhead) add(index uint64, leaf []byte) {
	if r.filling = append(r.filling, decoded{index: index, leaf: leaf}); len(r.filling) == batchSize {
		r.advance(batchesAhead)
	}
}

// advance starts the batch that is filling, and passes batches to take until only keep are left.
func (r *readAhead) advance(keep int) {
	batch, done := r.filling, make(chan []decoded, 1)
	r.filling, r.started = nil, append(r.started, done)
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
