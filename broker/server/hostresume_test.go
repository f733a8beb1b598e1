package server

import (
	"maps"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
)

// receivedFrames is the set of things that a host has learned from the frames of its streams.
type receivedFrames map[string]bool

func (k receivedFrames) add(f watch.Frame) {
	switch {
	case f.Policy != nil:
		k["policy "+f.Policy.Hash().String()] = true
	case f.Dossier != nil:
		k["dossier "+string(f.Dossier.Stem())] = true
		if f.Dossier.Ended != nil {
			k["end "+string(f.Dossier.Stem())] = true
		}
	case f.Ended != nil:
		k["end "+string(broker.StemOf(f.Ended.Request))] = true
	}
}

// untilHeartbeat reads a host's stream up to its first heartbeat. It returns the frames before it, and the index in the
// heartbeat.
func (s *testBroker) untilHeartbeat(host statement.HostName, newest statement.Hash, after *uint64) (frames []watch.Frame, reached uint64) {
	s.t.Helper()
	client := s.client(api.Config{Policy: s.deployment.Chain.Current(), Identity: s.hosts[host], Newest: newest})
	stream, err := watchAsHost(s.t.Context(), client, after)
	s.must(err)
	defer stream.Close()
	for {
		frame, err := stream.Next()
		s.must(err)
		if frame.Beat != 0 {
			return frames, *frame.Index
		}
		if frame.Policy != nil {
			frame.Policy = new(s.deployment.Chain.Whole(*frame.Policy))
		}
		frames = append(frames, frame)
	}
}

// db1 loses its stream after each event of a long log. What it learned before and what it gets afterwards must be what
// it would have learned with one stream.
func TestHostMissesNothingWhenStreamIsInterrupted(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	received := []receivedFrames{} // by event index
	stayed := receivedFrames{}
	first, reached := s.untilHeartbeat("db1", statement.Hash{}, nil)
	for _, frame := range first {
		stayed.add(frame)
	}
	for range reached + 1 {
		received = append(received, maps.Clone(stayed))
	}
	stay := func() {
		frames, now := s.untilHeartbeat("db1", statement.Hash{}, &reached)
		for len(received) <= int(now) {
			if len(frames) > 0 && *frames[0].Index == uint64(len(received)) {
				stayed.add(frames[0])
				frames = frames[1:]
				continue
			}
			received = append(received, maps.Clone(stayed))
		}
		reached = now
	}
	var extensions []broker.Stem
	for _, happens := range []func(){
		func() { s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob") },
		func() { s.removeKey("mallory", "none of hers") },
		func() {
			s.mustSubmit(s.endOf("bob", s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob"),
				statement.Revoke))
		},
		func() { s.grant("alice", "web-deploy", "web1", brokertest.Key(t)) },
		func() {
			asked := s.mustSubmit(s.deployment.SignRequest("alice", "db-admin", "db1", 60, brokertest.Key(t), nil))
			s.mustSubmit(s.deployment.Sign(statement.End{Head: s.deployment.Head(statement.KindEnd, "alice"),
				Request: string(asked.Request), How: statement.Withdraw}, "alice"))
		},
		func() { s.removeKey("erin", "none of hers either") },
		func() { s.addUnrelatedEvents(batch / 2) }, // few enough to be replayed
		func() { s.addUnrelatedEvents(batch / 2) },
		func() { s.addUnrelatedEvents(batch / 2) },
		func() {
			s.mustSubmit(s.endOf("alice", s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob"),
				statement.Return))
		},
		func() { s.addUnrelatedEvents(batch / 2) },
		func() { // extensions end with their grant, open or pending
			first := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
			for _, approved := range []bool{true, false} {
				ask := s.deployment.SignRequest("alice", "db-admin", "db1", 60, brokertest.Key(t), func(r *statement.Request) {
					r.Extends = string(first)
				})
				s.mustSubmit(ask)
				if approved {
					s.mustSubmit(s.deployment.Approve("bob", ask, nil))
				}
				extensions = append(extensions, broker.StemOf(ask.Hash()))
			}
			s.mustSubmit(s.endOf("bob", first, statement.Revoke))
		},
	} {
		happens()
		stay()
	}
	for _, stem := range extensions {
		if !stayed["end "+string(stem)] {
			t.Errorf("it does not learn that %s ended", stem.Grant())
		}
	}
	anew := 0
	for after, before := range received {
		at := uint64(after)
		var newest statement.Hash
		for _, revision := range s.deployment.Chain.Proofs() {
			if before["policy "+revision.Hash().String()] {
				newest = revision.Hash()
			}
		}
		frames, now := s.untilHeartbeat("db1", newest, &at)
		learned := maps.Clone(before)
		for _, frame := range frames {
			if frame.Policy != nil && frame.Index == nil {
				anew++
				if before["policy "+frame.Policy.Hash().String()] {
					t.Errorf("after %d: it is sent a policy that it knows", at)
				}
			}
			learned.add(frame)
		}
		for what := range stayed {
			if !learned[what] {
				t.Errorf("after %d: it does not learn of the %s", at, what)
			}
		}
		if now != reached {
			t.Errorf("after %d: it has reached %d of %d", at, now, reached)
		}
	}
	if len(received) != int(reached)+1 || anew == 0 {
		t.Errorf("%d indexes of %d, %d policies that are not in the log", len(received), reached+1, anew)
	}
}
