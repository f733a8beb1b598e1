package sealing

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/lib/text"
	"pim-ssh/pam/clock"
)

// Limits for sending chunks to the brokers. Chunks are taken from the recordings in round-robin order, so that one
// recording's backlog does not delay the others.
const (
	// maxAtOnce is how many chunks may be sent concurrently; a broker accepts up to 8. After a failure, Ship starts
	// again with a single chunk, because the network may be slow.
	maxAtOnce      = 6
	firstShipPause = 300 * time.Millisecond
	maxShipPause   = 5 * time.Second
)

type putFunc = func(ctx context.Context, piece []byte) error

// Ship sends queued and new chunks until ctx ends. Only one goroutine may call it at a time. put must return nil once
// the brokers have the chunk on disk, and an error of kind Invalid if they will never accept it.
func (s *Sealer) Ship(ctx context.Context, put putFunc) {
	pauses := backoff.Pauses{First: firstShipPause, Max: maxShipPause}
	for width := 1; ctx.Err() == nil; {
		pieces := s.nextChunks(width)
		if len(pieces) == 0 {
			clock.Await(ctx, s.newReady)
			continue
		}
		err := s.shipAll(ctx, pieces, put)
		if err == nil {
			width = min(2*width, maxAtOnce)
			pauses.Reset()
			continue
		}

		if ctx.Err() == nil && !s.logged.Recently("ship", clock.LogPause) {
			s.c.Log.Warn("cannot send recordings; they stay queued on disk", "error", err)
		}
		s.c.Clock.Sleep(ctx, pauses.Next())
		width = 1
	}
}

// nextChunks returns the chunks to send next. It takes the oldest unsent chunk from each recording at the front of the
// round-robin queue, up to the given number.
func (s *Sealer) nextChunks(most int) (pieces []*unsentChunk) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.turns[:min(most, len(s.turns))] {
		pieces = append(pieces, c.ready[0])
	}
	return pieces
}

// shipAll sends the chunks from nextChunks concurrently. It returns an error if any must be retried.
func (s *Sealer) shipAll(ctx context.Context, pieces []*unsentChunk, put putFunc) (failed error) {
	lost := make([]error, len(pieces))
	errs := make([]error, len(pieces))
	var sending sync.WaitGroup
	for i, p := range pieces {
		sending.Go(func() { lost[i], errs[i] = s.ship(ctx, p, put) })
	}
	sending.Wait()

	s.mu.Lock()
	defer s.mu.Unlock()
	s.turns = s.turns[len(pieces):]
	for i, p := range pieces {
		c := p.chain
		if errs[i] != nil {
			failed = errs[i]
		} else {
			c.ready = c.ready[1:]
			s.shipped(p, lost[i])
		}
		if len(c.ready) > 0 {
			s.turns = append(s.turns, c)
		}
	}
	return failed
}

// ship sends one chunk. It returns an error in "lost" if the chunk can never be delivered, and in err if sending should
// be retried.
func (s *Sealer) ship(ctx context.Context, p *unsentChunk, put putFunc) (lost, err error) {
	encoded, err := p.read()
	if errors.Is(err, errDamaged) || errors.Is(err, fs.ErrNotExist) {
		return errors.New("a chunk was damaged on the host's disk"), nil
	}
	if err != nil {
		return nil, err
	}

	switch err = put(ctx, encoded); {
	case err == nil:
		return nil, nil
	case broker.KindOf(err) == broker.Invalid:
		s.refusedCount.Add(1)
		s.setAside(encoded)
		return errors.New("the brokers refused a chunk: " + err.Error()), nil
	}
	return nil, err
}

// shipped removes a delivered or lost chunk from the queue. The caller holds mu.
func (s *Sealer) shipped(p *unsentChunk, lost error) {
	c := p.chain
	if lost != nil {
		s.logRarely("a recording chunk cannot be delivered to the brokers", lost)
		s.gapCount.Add(1)
		c.countGap(text.Shorten(lost.Error(), maxWhy))
		s.note(c)
	}
	p.markDone()
	c.unshipped--
	p.segment.waiting--
	s.spooled.add(c.Header.Grant, -p.size)
	s.wake.Set()
}
