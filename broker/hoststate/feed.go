package hoststate

import (
	"bytes"
	"context"
	"io"
	"sync"
	"time"

	"github.com/go-json-experiment/json"
)

// MaxLine is the largest state of a host in bytes, newline included.
const MaxLine = 128 << 10

// Feed passes a host's newest state to its stream. The zero value has none yet. It is safe for concurrent use.
type Feed struct {
	mu      sync.Mutex // guards all fields
	state   State
	at      time.Time     // when it was published
	changed chan struct{} // closed by the next Publish; nil: nobody waits
}

// Publish replaces the state. Each call sends a line: a host calls it every hoststate.Every.
func (f *Feed) Publish(state State) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state = state
	f.at = time.Now()
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
}

// newest returns the state, whether it is new enough to be sent, and a channel that the next Publish closes.
func (f *Feed) newest() (State, bool, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.changed == nil {
		f.changed = make(chan struct{})
	}
	return f.state, time.Since(f.at) < 2*Every, f.changed
}

// WriteLines writes a line for each state, until ctx ends. A state that a newer one has replaced meanwhile is left out.
func (f *Feed) WriteLines(ctx context.Context, out io.Writer) error {
	var last []byte
	for {
		state, isNew, changed := f.newest()
		encoded, err := json.Marshal(state)
		switch {
		case err != nil, !isNew:
		case bytes.Equal(encoded, last):
			_, err = io.WriteString(out, "\n")
		default:
			last = encoded
			_, err = out.Write(append(encoded, '\n'))
		}
		if err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}
