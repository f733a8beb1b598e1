package server

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/server/recordingstore"
	"pim-ssh/broker/statement"
)

func (s *testBroker) hostSigner(name statement.HostName) ssh.Signer {
	signer, err := ssh.NewSignerFromSigner(s.hosts[name])
	s.must(err)
	return signer
}

// callRecordingRoute is the part of callRoute for the routes about recordings. Every caller uploads a chunk that db1 signed.
func (m *accessTable) callRecordingRoute(ctx context.Context, route api.Route, c accessCaller) (string, error) {
	s := m.broker
	b1 := s.deployment.Chain.Current().Brokers["b1"]
	header := s.deployment.Header("db1", m.grant)
	piece := s.deployment.Chunk(header, 1, 10, s.hostSigner("db1"))
	var err error
	switch route.Pattern {
	case "POST /v1/pieces":
		err = c.client.PutPiece(ctx, piece)
	case "GET /v1/recordings":
		_, err = c.client.Recordings(ctx, api.RecordingQuery{Grant: m.grant}, func(api.Recording) error { return nil })
	case "GET /v1/pieces/{recording...}":
		_, err = c.client.Pieces(ctx, api.RecordingOf(header), func(recording.Piece) error { return nil })
	case "POST /v1/peer/pieces":
		data, _ := piece.Encode()
		err = c.peers.PutChunk(ctx, b1, data)
	case "GET /v1/peer/recordings":
		_, err = c.peers.Recordings(ctx, b1, api.RecordingQuery{})
	case "GET /v1/peer/pieces/{recording...}":
		_, err = c.peers.Chunks(ctx, b1, api.RecordingOf(header), api.ChunkKey{})
	case "GET /v1/peer/journals":
		_, err = c.peers.Journals(ctx, b1)
	case "GET /v1/peer/journals/{name}":
		_, err = c.peers.Journal(ctx, b1, "none", 0)
	default:
		err = fmt.Errorf("no caller for %s", route.Pattern)
	}
	return "ok", err
}

func TestHostCanUploadOnlyItsOwnIntactRecordingChunks(t *testing.T) {
	s := newTestBroker(t, brokertest.WithRecordings, nil)
	own := s.deployment.Header("db1", "")
	db1 := s.hostSigner("db1")
	web1 := s.hostSigner("web1")
	foreign := own
	foreign.Deployment[0]++
	altered := s.deployment.Chunk(own, 1, 10, db1)
	large := s.deployment.Chunk(own, 1, 10, db1)
	altered.Sealed[0]++
	large.Sealed = make([]byte, recording.MaxChunk)
	for sentence, piece := range map[string]recording.Piece{
		"another host's piece":        s.deployment.Chunk(s.deployment.Header("web1", ""), 1, 10, web1),
		"its piece under other names": s.deployment.Chunk(s.deployment.Header("web1", ""), 1, 10, db1),
		"its name with another key":   s.deployment.Chunk(own, 1, 10, web1),
		"another deployment's piece":  s.deployment.Chunk(foreign, 1, 10, db1),
		"altered sealed bytes":        altered,
		"too many bytes":              large,
		"a report":                    {Proof: s.refusalReport("db1", s.hosts["db1"])},
		"garbage":                     {Proof: statement.Proof{Payload: []byte("\x00{"), Signatures: [][]byte{{1}}}},
	} {
		if err := s.hostClient("db1").PutPiece(t.Context(), piece); broker.KindOf(err) != broker.Invalid {
			t.Errorf("%s: %v", sentence, err)
		}
	}
	_, err := s.clientOf("frank").Recordings(t.Context(), api.RecordingQuery{}, func(r api.Recording) error {
		return fmt.Errorf("%s was stored", r)
	})
	s.must(err)
}

func TestAuditorsGetEachRecordingChunkOnceAcrossPages(t *testing.T) {
	s := newTestBroker(t, brokertest.WithRecordings, nil)
	header := s.deployment.Header("db1", "")
	host := s.hostClient("db1")
	for _, number := range []uint64{4, 1, 3, 3, 2} { // the two of one number differ
		piece := s.deployment.Chunk(header, number, recording.MaxEvents, s.hostSigner("db1"))
		s.must(host.PutPiece(t.Context(), piece))
		s.must(host.PutPiece(t.Context(), piece))
	}
	var numbers []uint64
	_, err := s.clientOf("frank").Pieces(t.Context(), api.RecordingOf(header), func(p recording.Piece) error {
		h, _, err := p.Verify()
		numbers = append(numbers, h.Number)
		return err
	})
	if err != nil || !slices.Equal(numbers, []uint64{1, 2, 3, 3, 4}) {
		t.Errorf("%v, %v", numbers, err)
	}
}

func TestRecordingChunksAreAcceptedOnlyIfPolicyEverEnabledRecordings(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	piece := s.deployment.Chunk(s.deployment.Header("db1", ""), 1, 10, s.hostSigner("db1"))
	if err := s.hostClient("db1").PutPiece(t.Context(), piece); broker.KindOf(err) != broker.Denied {
		t.Errorf("before: %v", err)
	}
	s.revise(func(doc *policy.Document) { brokertest.WithRecordings(doc); doc.V = policy.Version })
	s.revise(func(doc *policy.Document) { doc.Recordings = nil })
	s.must(s.hostClient("db1").PutPiece(t.Context(), piece))
	if keep := s.node.Chain().KeepRecordings(); keep != 30*statement.Day {
		t.Errorf("pieces are kept for %d s", keep)
	}
}

func TestActivityHasTheHashesOfRecordings(t *testing.T) {
	s := newTestBroker(t, brokertest.WithRecordings, nil)
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	s.submitReport("db1", statement.Report{What: statement.SessionRecorded, Grant: string(grant), Service: "sshd",
		Account: "postgres", Session: "s-1", At: brokertest.Now(),
		Anchor: &statement.Anchor{ID: s.deployment.Header("db1", grant).Recording}})
	page, err := s.clientOf("alice").Activity(t.Context(), grant, 0)
	if err != nil || len(page.Reports) != 1 || !bytes.Contains(page.Reports[0].Payload, []byte(`"anchor"`)) {
		t.Errorf("%+v, %v", page, err)
	}
}

func TestCopyingRecordingsFromPeersResumesAfterFullQuotaIsRaised(t *testing.T) {
	s := newTestBroker(t, brokertest.WithRecordings, nil)
	header := s.deployment.Header("db1", "")
	for number := range uint64(5) {
		s.must(s.hostClient("db1").PutPiece(t.Context(), s.deployment.Chunk(header, number+1, recording.MaxEvents, s.hostSigner("db1"))))
	}
	dir := t.TempDir()
	now := brokertest.Now()
	calls := s.peersWithKey(s.deployment.BrokerKey)
	defer calls.Close()
	start := func(quota recordingstore.Size) *recordingstore.Cluster {
		store, err := recordingstore.Open(recordingstore.Config{Dir: dir, Limits: recordingstore.Limits{Quota: quota},
			Now: func() statement.Time { return now }, Log: slog.New(slog.DiscardHandler)})
		s.must(err)
		return &recordingstore.Cluster{Name: "b2", Store: store, Peers: calls,
			Others: func() map[statement.BrokerName]policy.Broker { return s.deployment.Chain.Current().Brokers }}
	}
	b2 := start(3 << 20)
	if err := b2.Repair(t.Context()); err == nil || b2.Behind()["b1"] == 0 {
		t.Errorf("with too small a quota: %v, behind %v", err, b2.Behind())
	}
	stored := b2.Store.Usage().Stored
	b2 = start(8 << 20)
	s.must(b2.Repair(t.Context()))
	if stored+b2.Store.Usage().Stored != 5 || b2.Behind()["b1"] != 0 {
		t.Errorf("%d pieces, then %+v, behind %v", stored, b2.Store.Usage(), b2.Behind())
	}

	files, _ := filepath.Glob(filepath.Join(dir, "days/*/*/*/*"))
	data, err := os.ReadFile(files[0])
	data[len(data)/2] ^= 1
	s.must(cmp.Or(err, os.WriteFile(files[0], data, 0o600)))
	b2 = start(8 << 20)
	s.must(b2.Repair(t.Context()))
	if b2.Store.Usage().Damaged != 0 {
		t.Error("it read a recording of which no journal has news")
	}
	now = now.Add(92 * statement.Day) // it was down on the ninetieth
	s.must(b2.Repair(t.Context()))
	if b2.Store.Usage().Stored != 1 {
		t.Errorf("after 90 days: %+v", b2.Store.Usage())
	}

	b2.Peers = s.peersWithKey(s.hosts["db1"]) // b1 refuses it
	defer b2.Peers.Close()
	if err := b2.Repair(t.Context()); err == nil || b2.Behind()["b1"] != -1 {
		t.Errorf("without an answer: %v, behind %v", err, b2.Behind())
	}
}

func TestSingleBrokerDeletesExpiredRecordingsOnlyAfterItsClockIsConfirmed(t *testing.T) {
	now := brokertest.Now().Add(-40 * statement.Day)
	store, err := recordingstore.Open(recordingstore.Config{Dir: t.TempDir(), Now: func() statement.Time { return now },
		Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	s := newTestBroker(t, brokertest.WithRecordings, func(server *Server, _ *Listener) { server.chunks.Store = store })
	header := s.deployment.Header("db1", "")
	header.Began = now
	s.must(s.hostClient("db1").PutPiece(t.Context(), s.deployment.Chunk(header, 1, 10, s.hostSigner("db1"))))
	now = brokertest.Now()
	for _, want := range []int{1, 0} { // the first listing confirms the time
		s.must(s.server.maintainChunks(t.Context()))
		listed := 0
		_, err := s.clientOf("frank").Recordings(t.Context(), api.RecordingQuery{}, func(api.Recording) error {
			listed++
			return nil
		})
		if err != nil || listed != want {
			t.Errorf("%d recordings, want %d: %v", listed, want, err)
		}
	}
}
