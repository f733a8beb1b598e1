package hoststate

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"io"
	"sync"
	"time"
)

// MaxLine is the maximum size of an encoded State in bytes, including the newline.
const MaxLine = 128 << 10

// Feed hands a host's latest State to the connection that streams it to the brokers. The zero value is ready to use.
// Feed is safe for concurrent use.
type Feed struct {
	mu      sync.Mutex // guards all fields
	state   State
	at      time.Time     // when Publish was last called
	changed chan struct{} // closed by the next Publish; nil if nobody is waiting
}

// Publish sets the host's latest status, which is then sent to the brokers. Hosts call it every two seconds
// (hoststate.Every).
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

// WriteLines writes each published state as a line of JSON, or as an empty line if it is unchanged, until ctx ends. It
// skips states that were replaced before it could write them.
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
