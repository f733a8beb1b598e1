package server

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/statement"
)

// block has dave block a user's keys, or unblock them if lift is set.
func (s *testBroker) block(of statement.Person, lift bool, keys ...statement.Key) statement.Block {
	s.t.Helper()
	b := statement.Block{Head: s.deployment.Head(statement.KindBlock, "dave"), Of: of, Keys: keys, Lift: lift, Why: "x"}
	s.mustSubmit(s.deployment.Sign(b, "dave"))
	return b
}

// nextBlocks reads the next complete list of blocks from a stream, and returns for each key whether it is blocked.
func (s *testBroker) nextBlocks(stream *api.Stream) map[statement.Key]bool {
	s.t.Helper()
	blocked := map[statement.Key]bool{}
	for {
		next, err := stream.Next()
		s.must(err)
		frame := next.Blocks
		if frame == nil {
			continue
		}
		for _, one := range frame.Keys {
			b, _, err := broker.CheckBlockOnHost(s.deployment.Chain, one.Proof, one.Key)
			s.must(err)
			blocked[one.Key] = !b.Lift
		}
		if len(blocked) > 1 && !frame.All {
			s.t.Error("a frame of the complete list of blocks does not have All set")
		}
		if !frame.More {
			return blocked
		}
	}
}

func TestHostsReceiveMissingKeyBlocks(t *testing.T) {
	var keys []statement.Key
	for range blocksPerFrame + 3 {
		key, _ := statement.KeyOf(brokertest.Key(t).PublicKey())
		keys = append(keys, key)
	}
	slices.Sort(keys)
	s := newTestBroker(t, func(doc *policy.Document) {
		doc.People["mallory"] = policy.PersonEntry{Keys: keys, Account: "mallory"}
	}, nil)
	all := s.block("mallory", false, keys...)
	s.block("mallory", true, keys[0])
	s.enrol("db9", "db")
	watch := func(digest statement.Hash, after *uint64) *api.Stream {
		stream, err := watchAsHost(t.Context(), s.client(api.Config{Policy: s.deployment.Chain.Current(), Identity: s.hosts["db9"],
			Blocks: digest}), after)
		s.must(err)
		t.Cleanup(stream.Close)
		return stream
	}
	want := map[statement.Key]bool{keys[0]: false}
	has := map[statement.Key]broker.BlockOrder{}
	for _, key := range keys[1:] {
		want[key] = true
		has[key] = broker.OrderOf(all)
	}
	last := s.events() - 1
	for _, after := range []*uint64{nil, &last} {
		if got := s.nextBlocks(watch(broker.BlocksDigest(nil), after)); !maps.Equal(got, want) {
			t.Errorf("a host without blocks gets %v", got)
		}
	}
	upToDate := watch(broker.BlocksDigest(has), nil)
	if got := s.nextBlocks(watch(statement.Hash{}, nil)); !maps.Equal(got, want) {
		t.Errorf("a host that sends no digest gets %v", got)
	}
	if got := s.nextBlocks(upToDate); len(got) > 0 {
		t.Errorf("a host that has all gets %v", got)
	}
	erin := s.deployment.Chain.Current().People["erin"].Keys[0]
	for _, lift := range []bool{false, true} {
		s.block("erin", lift, erin)
		if got := s.nextBlocks(upToDate); !maps.Equal(got, map[statement.Key]bool{erin: !lift}) {
			t.Errorf("an open stream gets %v", got)
		}
	}
}

// The frozen log of rules 5 has blocks as 0.2.0 recorded them: mallory's, and alice's that was lifted.
func TestKeyBlocksLoggedByAnOlderReleaseReachHosts(t *testing.T) {
	text, err := os.ReadFile("../rules/fsm/testdata/rules5/log.ndjson")
	if err != nil {
		t.Fatal(err)
	}
	leaves := bytes.Split(bytes.TrimSpace(text), []byte("\n"))
	state := fsm.NewState()
	for _, leaf := range leaves {
		event, err := event.Decode(leaf)
		if err != nil {
			t.Fatal(err)
		}
		fsm.Evolve(state, event)
	}
	found, err := blocksIn(leaves)
	if err != nil {
		t.Fatal(err)
	}
	blocked := map[statement.Person]bool{}
	for _, one := range found {
		b, _, err := broker.CheckBlockOnHost(state.Chain(), one.Proof, one.Key)
		blocked[b.Of] = !b.Lift
		if err != nil {
			t.Errorf("event %d: %v", one.index, err)
		}
	}
	if !maps.Equal(blocked, map[statement.Person]bool{"mallory": true, "alice": false}) {
		t.Errorf("blocked: %v", blocked)
	}
}

// lowestRead is a Cluster that records the lowest event index that the server reads.
type lowestRead struct {
	Cluster
	index atomic.Uint64
}

func (l *lowestRead) Events(index uint64, limit int) ([][]byte, <-chan struct{}, error) {
	l.index.Store(min(index, l.index.Load()))
	return l.Cluster.Events(index, limit)
}

func TestStartupDoesNotRescanWholeAuditLogForKeyBlocks(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	people := s.deployment.Chain.Current().People
	awaitBlocks := func(server *Server) (view *blockView) {
		for view = server.blockView(); !view.ready; view = server.blockView() {
			<-view.outdated
		}
		return view
	}
	s.block("mallory", false, people["mallory"].Keys...)
	awaitBlocks(s.server)
	savedAt := s.events()
	runner := history.Runner{History: s.server.history, File: filepath.Join(t.TempDir(), "history"), Cluster: s.node}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { runner.Run(ctx) })
	for runner.End().Events < savedAt {
		runtime.Gosched()
	}
	stop()
	running.Wait()
	s.block("erin", false, people["erin"].Keys...)

	log := &lowestRead{Cluster: s.node}
	log.index.Store(s.events())
	restarted := &Server{cluster: log, history: history.New(s.node, nil), stopping: s.server.stopping, log: s.server.log}
	s.must(restarted.history.Load(runner.File))
	if found := awaitBlocks(restarted).found; len(found) != 2 || log.index.Load() != savedAt {
		t.Errorf("it found %d blocks, and read from event %d instead of %d", len(found), log.index.Load(), savedAt)
	}
}

// After a kill, the search for blocks may pass many policy revisions, each of up to a megabyte.
func TestKeyBlockScanReadsAuditLogInSmallBatches(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t, nil, nil)
	for n := range 70 {
		s.enrol(statement.HostName(fmt.Sprint("app", n)), "web")
	}
	leaves, end, _, err := s.server.eventsOrKept(0)
	s.must(err)
	if len(leaves) != 64 || end != 64 {
		t.Errorf("got %d events and continue at %d, want 64", len(leaves), end)
	}
}
