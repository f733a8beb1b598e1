package server

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/inflight"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/recordingstore"
	"pim-ssh/broker/statement"
)

// Limits on concurrent uploads of recording chunks.
const (
	maxPutting       = 256
	maxPuttingByHost = 8
)

// keepEvery is how often a broker deletes expired chunks and copies missing ones.
const keepEvery = 2 * time.Second

var errNoStore = broker.Refusef(broker.Unavailable, "ask an operator to check the broker's journal for the cause",
	"this broker cannot use its recordings directory")

// newChunkStore wraps the local recording store so that it replicates with the other brokers. It returns nil if store is
// nil.
func (s *Server) newChunkStore(store *recordingstore.Store) *recordingstore.Cluster {
	if store == nil {
		return nil
	}
	own := s.member.Self().Name
	return &recordingstore.Cluster{Name: own, Store: store, Peers: s.peers, Others: func() map[statement.BrokerName]policy.Broker {
		others := map[statement.BrokerName]policy.Broker{}
		listed := s.member.Chain().Current().Brokers
		for _, seat := range s.member.Seats() {
			if to, is := listed[seat.Name]; is && seat.Name != own {
				others[seat.Name] = to
			}
		}
		return others
	}}
}

// withChunkStore wraps a handler that needs the recording store. If this broker has no store, the call is refused, so that
// the client tries another broker.
func (s *Server) withChunkStore(handle handler) handler {
	return func(w http.ResponseWriter, r *http.Request) (any, error) {
		if s.chunks == nil {
			return nil, errNoStore
		}
		return handle(w, r)
	}
}

// putChunk stores a chunk of a session recording. The caller must be an enrolled host, and the chunk must name that
// host and be signed by it.
//
// There is no check that the session was supposed to be recorded, because whoever downloads a recording verifies its
// chunks against the audit log.
func (s *Server) putChunk(_ http.ResponseWriter, r *http.Request) (any, error) {
	key, _ := hostKey(r)
	var host fsm.EnrolledHost
	var deployment statement.Hash
	if err := s.readState(r.Context(), func(state *fsm.State) error {
		var enrolled bool
		host, enrolled = state.HostOf(key)
		if !enrolled {
			return broker.Refusef(broker.Denied, "pim-hostd enrol TOKENFILE", "only enrolled hosts may upload "+
				"session recordings")
		}
		deployment = state.Chain().Deployment()
		if state.Chain().KeepRecordings() == 0 {
			return broker.Refusef(broker.Denied, "ask a steward", "session recording is not enabled in the policy")
		}
		return nil
	}); err != nil {
		return nil, err
	}

	release, ok := s.putting.Take(host.Name, inflight.Limits{Total: maxPutting, PerKey: maxPuttingByHost})
	if !ok {
		return nil, broker.Refusef(broker.Unavailable, "try again in a moment", "too many recording chunks are being "+
			"stored at the same time")
	}
	defer release()

	piece, err := s.readChunk(r)
	if err != nil {
		return nil, err
	}
	if piece.Signer != key || piece.Header.Host != host.Name || piece.Header.Deployment != deployment {
		s.malformed.Add(1)
		return nil, broker.Refusef(broker.Invalid, "", "%s sent a recording chunk that belongs to a different host, "+
			"key or deployment", host.Name)
	}
	return struct{}{}, s.chunks.Put(r.Context(), piece)
}

func (s *Server) readChunk(r *http.Request) (recordingstore.Verified, error) {
	body, err := io.ReadAll(r.Body)
	// Do not return broker.Invalid, which would make the host discard the chunk just because the network was slow.
	if err != nil {
		return recordingstore.Verified{}, broker.Refusef(broker.Unavailable, "try again in a moment", "cannot read the "+
			"recording chunk: %w", err)
	}
	piece, err := recordingstore.Verify(body)
	if err != nil {
		s.malformed.Add(1)
	}
	return piece, err
}

func (s *Server) recordings(_ http.ResponseWriter, r *http.Request) (any, error) {
	query, err := recordingQuery(r)
	if err = cmp.Or(s.checkAuditLogAccess(r, true), err); err != nil {
		return nil, err
	}
	return s.chunks.Recordings(r.Context(), query)
}

// chunksOf lets a caller download a recording only if the caller may read the audit log. Being the grant's holder or
// approver is not enough. Although recordings are encrypted, such a user could keep a copy and read it if a decryption
// key ever leaked.
//
// It logs every page, without a limit, because a caller could otherwise skip the page that is logged or use up the limit.
func (s *Server) chunksOf(_ http.ResponseWriter, r *http.Request) (any, error) {
	of, after, err := chunksQuery(r)
	var person statement.Person
	if err = cmp.Or(s.checkAuditLogReader(r, func(a personRead) { person = a.person }), err); err != nil {
		return nil, err
	}
	s.log.Info("a user downloads a recording", "person", person, "recording", of, "from", s.source(r))
	return s.chunks.Chunks(r.Context(), of, after)
}

func (s *Server) peerPutChunk(_ http.ResponseWriter, r *http.Request) (any, error) {
	if err := s.checkPeer(r); err != nil {
		return nil, err
	}
	piece, err := s.readChunk(r)
	if err != nil {
		return nil, err
	}
	return struct{}{}, s.chunks.Store.Put(piece)
}

func (s *Server) peerRecordings(_ http.ResponseWriter, r *http.Request) (any, error) {
	query, err := recordingQuery(r)
	if err = cmp.Or(s.checkPeer(r), err); err != nil {
		return nil, err
	}
	return s.chunks.Store.Recordings(query)
}

func (s *Server) peerChunks(_ http.ResponseWriter, r *http.Request) (any, error) {
	of, after, err := chunksQuery(r)
	if err = cmp.Or(s.checkPeer(r), err); err != nil {
		return nil, err
	}
	return s.chunks.Store.Chunks(of, after)
}

func (s *Server) peerJournals(_ http.ResponseWriter, r *http.Request) (any, error) {
	if err := s.checkPeer(r); err != nil {
		return nil, err
	}
	return s.chunks.Store.Journals(), nil
}

func (s *Server) peerJournal(_ http.ResponseWriter, r *http.Request) (any, error) {
	offset, _, err := number(r, "offset")
	if err = cmp.Or(s.checkPeer(r), err); err != nil {
		return nil, err
	}
	return s.chunks.Store.Journal(r.PathValue("name"), int64(offset))
}

func recordingQuery(r *http.Request) (q api.RecordingQuery, err error) {
	var errGrant, errHost, errAfter error
	q.Grant, errGrant = optional(r, "grant", broker.ParseGrantID)
	q.Host, errHost = optional(r, "host", statement.ParseHostName)
	q.After, errAfter = optional(r, "after", api.ParseRecording)
	from, _, errFrom := number(r, "from")
	to, _, errTo := number(r, "to")
	const never = 1 << 40
	q.From = statement.Time(min(from, never))
	q.To = statement.Time(min(to, never))
	return q, cmp.Or(errGrant, errHost, errAfter, errFrom, errTo)
}

func chunksQuery(r *http.Request) (of api.Recording, after api.ChunkKey, err error) {
	if of, err = api.ParseRecording(r.PathValue("recording")); err != nil {
		return of, after, broker.Refusef(broker.Invalid, "", "%w", err)
	}
	after.Number, _, err = number(r, "number")
	sum, errSum := optional(r, "sum", statement.ParseHash)
	after.Sum = sum
	return of, after, cmp.Or(err, errSum)
}

// optional parses a parameter of the query, unless it is absent or empty.
func optional[T any](r *http.Request, name string, parse func(string) (T, error)) (value T, err error) {
	if text := r.URL.Query().Get(name); text != "" {
		if value, err = parse(text); err != nil {
			err = broker.Refusef(broker.Invalid, "", "%s: %w", name, err)
		}
	}
	return value, err
}

// MaintainChunks deletes expired recording chunks and copies missing ones from the other brokers, until ctx ends. It logs
// only the first of consecutive failures.
func (s *Server) MaintainChunks(ctx context.Context) {
	tick := time.NewTicker(keepEvery)
	defer tick.Stop()
	for failing := false; s.chunks != nil; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		err := s.maintainChunks(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			s.log.Warn("cannot expire or replicate recordings; retrying", "error", err)
		}
		failing = err != nil
	}
}

// maintainChunks runs one round of MaintainChunks. It does nothing while the cluster is unavailable, because a broker that was
// offline may not know the current retention period.
func (s *Server) maintainChunks(ctx context.Context) error {
	if s.member.Chain().KeepRecordings() == 0 {
		return nil
	}

	var keep, longest statement.Seconds
	var agreed statement.Time
	if err := s.cluster.ReadLinearizable(ctx, func(state *fsm.State) {
		keep = state.Chain().KeepRecordings()
		longest = state.Chain().LongestKeepRecordings()
		agreed = state.Now()
	}); err != nil || keep == 0 {
		return err
	}

	isAlone := len(s.member.Chain().Current().Brokers) == 1
	if isAlone && agreed.Sub(statement.Time(s.lastReadAt.Load())) > statement.Day {
		// Delete nothing, because the clock may have jumped forward, which would make recordings look expired. A broker
		// without peers can check its clock only against the timestamps in users' signed API calls, and this broker has
		// accepted no such call for a day.
		return nil
	}
	return cmp.Or(s.chunks.Store.Expire(ctx, keep, longest, agreed), s.chunks.Repair(ctx))
}

// ChunksBehind returns how far this broker lags behind each other broker in copying recordings. Every broker lists its
// chunks in journal files, and the lag is the number of bytes in those files that this broker has yet to process.
func (s *Server) ChunksBehind() map[statement.BrokerName]int64 {
	if s.chunks == nil {
		return nil
	}
	return s.chunks.Behind()
}
