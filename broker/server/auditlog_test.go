package server

import (
	"context"
	"sync"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/packaging/test/wait"
)

// checkpoint fetches and verifies the newest checkpoint through a client.
func (s *testBroker) checkpoint(client *api.Client) logtree.Signed {
	s.t.Helper()
	text, err := client.Record(s.t.Context())(logtree.PathCheckpoint)
	s.must(err)
	signed, err := logtree.Open(text, s.deployment.Chain.Deployment(), s.deployment.Chain.Current().LogKeys())
	s.must(err)
	return signed
}

// An auditor verifies the whole record, and a host that it extends the one it saw before.
func TestAuditorAndHostCanVerifyServedAuditLog(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	s.must(s.publisher.Once())
	older := s.checkpoint(s.hostClient("db1"))
	s.grant("erin", "db-admin", "db1", brokertest.Key(t), "carol")
	s.must(s.publisher.Once())
	frank := s.clientOf("frank")
	signed := s.checkpoint(frank)
	found, err := verifylog.Verify(verifylog.AuditLog{Source: frank.Record(t.Context()), Signed: signed,
		Others: []logtree.Signed{older}, Pinned: s.deployment.Chain,
		Now: brokertest.Now()}, nil)
	if err != nil || found.Grants != 2 || found.Events != s.events() {
		t.Errorf("%+v: %v", found.Counts, err)
	}
	if err := logtree.Extends(s.hostClient("db1").Record(t.Context()), older.LogHead, signed.LogHead); err != nil {
		t.Errorf("to a host: %v", err)
	}
	if _, err := s.hostClient("db1").Record(t.Context())("tile/entries/000.p/1"); broker.KindOf(err) != broker.Denied {
		t.Errorf("a host reads entries: %v", err)
	}
}

// TestInvalidAuditLogTilePathsAreNotFound asks for other paths.
func TestInvalidAuditLogTilePathsAreNotFound(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	s.must(s.publisher.Once())
	read := s.clientOf("frank").Record(t.Context())
	for _, path := range []string{"tile/0/000.p/200", "tile/0/001", "tile/0/000.p/0", "tile/7/000", "tile/entries/",
		"tile/checkpoint", "tile/0/000.p/1/x", "tile/x"} {
		if data, err := read(path); broker.KindOf(err) != broker.Missing {
			t.Errorf("%s: %d bytes, %v", path, len(data), err)
		}
	}
	for _, path := range []string{"tile/../checkpoint", "tile/0/%2e%2e/000", "tile//0/000", "tile/0/000.p/1?x=1",
		"tile/0/000.p/../../../checkpoint"} {
		if data, err := read(path); err == nil {
			t.Errorf("%s: %d bytes", path, len(data))
		}
	}
}

// Beats to people have none, nor beats before the first checkpoint.
func TestOnlyHeartbeatsToHostsIncludeCheckpoint(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	beat := func(stream *api.Stream, err error) watch.Frame {
		s.must(err)
		defer stream.Close()
		for {
			frame, err := stream.Next()
			s.must(err)
			if frame.Beat != 0 {
				return frame
			}
			if frame.Checkpoint != "" {
				t.Error("a checkpoint came with something else")
			}
		}
	}
	if frame := beat(watchAsHost(t.Context(), s.hostClient("db1"), nil)); frame.Checkpoint != "" {
		t.Errorf("before anything is published: %q", frame.Checkpoint)
	}
	s.must(s.publisher.Once())
	signed := s.checkpoint(s.clientOf("frank"))
	if frame := beat(watchAsHost(t.Context(), s.hostClient("db1"), nil)); frame.Checkpoint != string(signed.Text) {
		t.Errorf("a host gets %q", frame.Checkpoint)
	}
	if frame := beat(s.clientOf("frank").Watch(t.Context(), nil)); frame.Checkpoint != "" {
		t.Errorf("a person gets %q", frame.Checkpoint)
	}
}

func TestHeartbeatsRepeatACheckpointOnlyBelowPolicyVersion9(t *testing.T) {
	for version, isRepeated := range map[int]bool{8: true, 9: false} {
		s := newTestBroker(t, nil, nil)
		doc := s.deployment.NextPolicy(func(*policy.Document) {})
		doc.V = version
		revision := s.deployment.SignPolicy(doc, "dave")
		s.mustSubmit(revision)
		s.deployment.AdoptPolicy(revision)
		host := s.hostClient("db1")
		s.must(s.publisher.Once())
		stream, err := watchAsHost(t.Context(), host, nil)
		s.must(err)
		var sent []bool
		for len(sent) < 2 {
			frame, err := stream.Next()
			s.must(err)
			if frame.Beat != 0 {
				sent = append(sent, frame.Checkpoint != "")
			}
		}
		stream.Close()
		if !sent[0] || sent[1] != isRepeated {
			t.Errorf("version %d: which heartbeats have a checkpoint: %v", version, sent)
		}
	}
}

// A host that was waiting for this broker connects before the broker has published anything.
func TestHostsFirstHeartbeatWaitsForFirstCheckpoint(t *testing.T) {
	for name, publishes := range map[string]bool{"it comes": true, "it never comes": false} {
		t.Run(name, func(t *testing.T) {
			published := make(chan struct{})
			s := newTestBroker(t, nil, func(s *Server, _ *Listener) {
				s.published = published
				s.publishWait = time.Millisecond
				if publishes {
					s.publishWait = time.Hour
				}
			})
			ctx, stop := context.WithCancel(t.Context())
			var publisher sync.WaitGroup
			defer publisher.Wait()
			defer stop()
			s.publisher.Published = published
			if publishes {
				publisher.Go(func() {
					wait.Poll(time.Minute, func() bool { return s.server.streams.all.Total() > 0 || ctx.Err() != nil })
					s.publisher.Run(ctx)
				})
			}
			stream, err := watchAsHost(ctx, s.hostClient("db1"), nil)
			s.must(err)
			defer stream.Close()
			var frame watch.Frame
			for frame.Beat == 0 {
				frame, err = stream.Next()
				s.must(err)
			}
			if (frame.Checkpoint != "") != publishes {
				t.Errorf("the first beat has the checkpoint %q", frame.Checkpoint)
			}
		})
	}
}

// A host verifies the record before it opens its stream. Both must need only one TLS handshake.
func TestHostUsesOneConnectionToReadAuditLogAndOpenItsStream(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	s.must(s.publisher.Once())
	open := func() int {
		s.listener.connections.mu.Lock()
		defer s.listener.connections.mu.Unlock()
		return s.listener.connections.open
	}
	before := open()
	host := s.hostClient("db1")
	for _, path := range []string{logtree.PathCheckpoint, tiles.Partials(s.newestHead().Size)[0], "tile/0/007"} {
		// does not exist
		if _, err := host.RecordOnce(t.Context())(path); err != nil && broker.KindOf(err) != broker.Missing &&
			broker.KindOf(err) != broker.Denied {
			t.Errorf("%s: %v", path, err)
		}
	}
	stream, err := watchAsHost(t.Context(), host, nil)
	s.must(err)
	defer stream.Close()
	s.frames(stream, 1)
	if more := open() - before; more != 1 {
		t.Errorf("%d connections", more)
	}
}
