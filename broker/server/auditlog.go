package server

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/fsm"
)

// auditLogFile serves a checkpoint or tile of this broker's audit log. Auditors may read everything, and so may
// operators, who make backups. Hosts may read the Merkle tree's hashes but not the events.
func (s *Server) auditLogFile(w http.ResponseWriter, r *http.Request) (any, error) {
	path := strings.TrimPrefix(r.URL.Path, "/v1/")
	entries := false
	if path != logtree.PathCheckpoint {
		var err error
		if entries, err = tiles.CheckPath(path); err != nil {
			return nil, broker.Refusef(broker.Missing, "pim-ssh audit verify", "%w", err)
		}
	}

	if err := s.checkAuditLogAccess(r, entries); err != nil {
		return nil, err
	}
	if entries && tiles.IsBefore(s.cluster.First(), path) {
		return nil, s.refuseArchived(broker.Missing)
	}

	data, err := s.auditLog(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, broker.Refusef(broker.Missing, "pim-ssh audit verify", "the audit log has no file %s", path)
	}
	if err != nil {
		return nil, err
	}

	w.Header().Set("Content-Type", "application/octet-stream")
	if path == logtree.PathCheckpoint {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	}
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	_, _ = w.Write(data) // an error means that the connection is closed
	return nil, nil
}

// checkAuditLogAccess checks that the caller may read the audit log. Auditors and operators may read everything, and
// enrolled hosts only the hashes. The entries parameter is true if the caller wants the events themselves.
func (s *Server) checkAuditLogAccess(r *http.Request, entries bool) error {
	key, shown := hostKey(r)
	if shown && r.Header.Get(api.HeaderProof) == "" {
		return s.readState(r.Context(), func(state *fsm.State) error {
			if _, enrolled := state.HostOf(key); !enrolled || entries {
				return broker.Refusef(broker.Denied, "pim-hostd enrol TOKENFILE",
					"the host key %s is not allowed to read this", key.Fingerprint())
			}
			return nil
		})
	}
	return s.checkAuditLogReader(r, func(personRead) {})
}

// awaitCheckpoint waits briefly until a newly started broker has signed its first audit log checkpoint.
//
// A host treats a heartbeat as contact with a broker only if it carries a checkpoint. Without the wait, the host might
// refuse users until the following heartbeat. The wait has a timeout, because hosts must receive revocations even if no
// checkpoint can be published.
func (s *Server) awaitCheckpoint(ctx context.Context) {
	if s.published == nil {
		return
	}
	select {
	case <-s.published:
	case <-time.After(s.publishWait):
	case <-ctx.Done():
	}
}

// newestCheckpoint returns the audit log's newest signed checkpoint, or "" if there is none yet. Hosts get it with each
// heartbeat.
func (s *Server) newestCheckpoint() string {
	if s.auditLog == nil {
		return ""
	}
	text, err := s.auditLog(logtree.PathCheckpoint)
	if err != nil {
		return ""
	}
	return string(text)
}
