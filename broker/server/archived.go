package server

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"io/fs"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// refuseArchived returns the error for events that this broker has archived and deleted.
func (s *Server) refuseArchived(kind broker.Kind) error {
	return broker.Refusef(kind, "update pim-ssh; newer versions read the archive that the policy names",
		"the events before %d were moved to the archive and are no longer on this broker", s.cluster.First())
}

// checkAuditLogReader checks that the caller is an auditor or operator, and then runs the callback.
func (s *Server) checkAuditLogReader(r *http.Request, look func(personRead)) error {
	return s.readAsCaller(r, func(a personRead) error {
		stranger := broker.Refusef(broker.Denied, "ask an auditor", "%s is not an auditor or an operator", a.person)
		if err := a.requireAdmin(stranger); err != nil {
			return err
		}
		look(a)
		return nil
	})
}

// archived answers GET /v1/archived.
func (s *Server) archived(_ http.ResponseWriter, r *http.Request) (any, error) {
	var answer api.Archived
	err := s.checkAuditLogReader(r, func(a personRead) {
		if all := a.state.Archived(); len(all) > 0 {
			answer.Newest = &all[len(all)-1].Proof
		}
	})
	if err == nil {
		answer.First, answer.Statement, err = s.cluster.ArchiveSnapshotProof()
	}
	return answer, err
}

// archiveSnapshot answers GET /v1/carryover.
func (s *Server) archiveSnapshot(w http.ResponseWriter, r *http.Request) (any, error) {
	if err := s.checkAuditLogReader(r, func(personRead) {}); err != nil {
		return nil, err
	}
	return nil, s.sendArchiveSnapshot(w, r)
}

// peerArchiveSnapshot sends this broker's archive snapshot to another broker. It does not need a leader.
func (s *Server) peerArchiveSnapshot(w http.ResponseWriter, r *http.Request) (any, error) {
	if err := s.checkPeer(r); err != nil {
		return nil, err
	}
	return nil, s.sendArchiveSnapshot(w, r)
}

func (s *Server) sendArchiveSnapshot(w http.ResponseWriter, r *http.Request) error {
	size, proof, err := s.cluster.ArchiveSnapshotProof()
	if err != nil {
		return err
	}
	if proof == nil {
		return broker.Refusef(broker.Missing, "", "this broker has not dropped any archived events, so it has no "+
			"archive snapshot")
	}

	signed, err := json.Marshal(proof)
	if err != nil {
		return err
	}
	w.Header().Set(api.HeaderArchived, base64.StdEncoding.EncodeToString(signed))
	return s.sendLarge(w, r, func() ([]byte, error) {
		c, err := s.cluster.ArchiveSnapshot()
		if err == nil && c.Size() != size {
			err = errors.New("more events were dropped while the archive snapshot was being read")
		}
		return c.Bytes(), err
	})
}

// maxLargeAnswers limits how many archive snapshots and alert histories are sent at once, because each stays in memory
// until its download ends. One address may use half of the limit.
const maxLargeAnswers = 4

// sendLarge responds with the gzipped result of read(). It sends the HTTP status first, because clients do not wait
// long for it. If read() fails, the client sees a truncated gzip stream.
func (s *Server) sendLarge(w http.ResponseWriter, r *http.Request, read func() ([]byte, error)) error {
	// Limit concurrent downloads by the address of the TCP connection. Do not use Server.source, which believes a
	// forwarding header from other brokers. A broker could put any address there to evade the limit.
	from, _ := netip.ParseAddrPort(r.RemoteAddr)
	release, err := s.takeSlot(r.Context(), s.sending, from.Addr())
	if err != nil {
		return broker.Refusef(broker.Unavailable, "try again in a minute", "this broker is sending too many large "+
			"responses at the same time")
	}
	defer release()

	control := http.NewResponseController(w)
	w.Header().Set("Content-Type", "application/gzip")
	w.Header().Set("Cache-Control", "no-store")
	if control.SetWriteDeadline(time.Now().Add(api.LargeAnswerTimeout)) != nil || control.Flush() != nil {
		return nil
	}

	data, err := read()
	if err != nil {
		s.log.Warn("request failed", "error", err)
		return nil
	}
	file, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // fails only for an invalid compression level
	_, _ = file.Write(data)                           // an error means that the connection is closed
	_ = file.Close()
	return nil
}

// peerTile sends another broker a tile of hashes from the audit log's Merkle tree.
func (s *Server) peerTile(w http.ResponseWriter, r *http.Request) (any, error) {
	if err := s.checkPeer(r); err != nil {
		return nil, err
	}
	path := strings.TrimPrefix(r.URL.Path, "/v1/peer/")
	var data []byte
	isBundle, err := tiles.CheckPath(path)
	if err != nil || isBundle {
		err = fs.ErrNotExist
	} else {
		data, err = s.ownAuditLog(path)
	}

	if errors.Is(err, fs.ErrNotExist) {
		return nil, broker.Refusef(broker.Missing, "", "this broker has no tile %.80q", path)
	}
	if err == nil {
		w.Header().Set("Content-Type", "application/octet-stream")
		_, _ = w.Write(data) // an error means that the connection is closed
	}
	return nil, err
}

// peerHistory sends another broker the history that the alert rules depend on.
func (s *Server) peerHistory(w http.ResponseWriter, r *http.Request) (any, error) {
	first, _, err := number(r, "first")
	if err != nil {
		return nil, err
	}
	if err := s.checkPeer(r); err != nil {
		return nil, err
	}
	if err := s.history.CheckExport(first); err != nil {
		return nil, err
	}
	return nil, s.sendLarge(w, r, func() ([]byte, error) { return s.history.Export(first) })
}

// checkArchive checks the message with which an operator declares that old events have been archived. The message
// includes the Merkle root hash of those events. If that hash does not match this broker's audit log, the message is
// refused, so that the operator sees an error.
//
// If the hash cannot be checked, the message is accepted. That is safe because each broker checks the hash again before
// it deletes any events.
func (s *Server) checkArchive(ctx context.Context, a statement.Archive) error {
	var chain policy.Chain
	if err := s.cluster.ReadUnconfirmed(ctx, func(state *fsm.State) { chain = state.Chain() }); err != nil {
		return err
	}
	own, err := logtree.Open([]byte(s.newestCheckpoint()), chain.Deployment(), chain.Current().LogKeys())
	if err == nil && chain.Current().MayBe(statement.Operator, a.Person) &&
		errors.Is(logtree.Extends(s.ownAuditLog, statement.LogHead{Size: a.Size, Root: a.Root}, own.LogHead), logtree.ErrForked) {
		return broker.Refusef(broker.Conflict, "pim-ssh audit verify",
			"the first %d events of the leader's audit log do not have the root hash %s, so no events were dropped", a.Size, a.Root)
	}
	return nil
}

// keptEvents caches the events from the archive snapshot that streams need: key blocks, unblocks and requests.
type keptEvents struct {
	mu     sync.Mutex // guards the fields below; held while the snapshot is read
	end    uint64
	leaves [][]byte
}

// eventsOrKept reads a page of events from the audit log, starting at index. It also returns the index at which the
// next page starts, and a channel that is closed when there are more events.
//
// If the event at index has been archived, it returns one page that stands for all archived events. That page has only
// the key blocks, unblocks and requests that the archive snapshot kept.
func (s *Server) eventsOrKept(index uint64) (leaves [][]byte, end uint64, grown <-chan struct{}, err error) {
	if index >= s.cluster.First() {
		leaves, grown, err = s.cluster.Events(index, batch)
		return leaves, index + uint64(len(leaves)), grown, err
	}

	s.kept.mu.Lock()
	defer s.kept.mu.Unlock()
	if s.kept.end != s.cluster.First() {
		c, err := s.cluster.ArchiveSnapshot()
		if err != nil {
			return nil, index, nil, err
		}
		s.kept.end = c.Size()
		s.kept.leaves = nil
		for _, kept := range c.Kept() {
			if event.MayBeKind(kept.Leaf, "KeysBlocked", "KeysUnblocked", "RequestFiled") {
				s.kept.leaves = append(s.kept.leaves, bytes.Clone(kept.Leaf))
			}
		}
	}
	return s.kept.leaves, s.kept.end, nil, nil
}
