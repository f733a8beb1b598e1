package follow

import (
	"context"
	"sync"

	"pim-ssh/pam/uplink/link"
)

// Chunks holds the chunks of this host's recordings until the brokers have them.
type Chunks interface {
	// Ship passes chunks to put, several at a time, until ctx ends.
	Ship(ctx context.Context, put func(ctx context.Context, piece []byte) error)
}

// shipChunks sends the chunks of session recordings to the brokers until ctx ends. It uses its own connections, so that
// chunks never delay a revocation or a report. It does not connect until there is a chunk to send.
func (f *Follower) shipChunks(ctx context.Context, route link.Route) {
	if f.config.Chunks == nil {
		return
	}

	select {
	case <-ctx.Done():
		return
	case f.shipping <- struct{}{}:
		defer func() { <-f.shipping }()
	}

	var opening sync.Mutex // guards client
	var client *link.Client
	open := func() (_ *link.Client, err error) {
		opening.Lock()
		defer opening.Unlock()
		if client == nil {
			client, err = f.config.Uplink.Open(ctx, route, f.ledger.Enrolment().Identity)
		}
		return client, err
	}

	f.config.Chunks.Ship(ctx, func(ctx context.Context, piece []byte) error {
		brokers, err := open()
		if err != nil {
			return err
		}
		return brokers.PutChunk(ctx, piece)
	})
	if client != nil {
		client.Close()
	}
}
