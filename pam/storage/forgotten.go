package storage

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Forgotten summarises deleted tombstones as time spans that cover their requests. The host accepts no new grant proof
// for a covered request, whatever the clock says. The spans come from the requests and never from the clock, so they
// never cover a request that is made later.
type Forgotten struct {
	// Expired covers the tombstones whose last possible window was over. It refuses nothing that a correct clock would
	// allow.
	Expired broker.RequestSpan `json:"expired,omitzero"`
	// Early covers the tombstones that were deleted to free space, by user. It also covers that user's older requests
	// that are still waiting for approval.
	Early map[statement.Person]broker.RequestSpan `json:"early,omitempty"`
	// Anybody is like Early, for tombstones whose user is not known.
	Anybody broker.RequestSpan `json:"anybody,omitzero"`
}

// maxEarly is the most users in Forgotten.Early. Further users share Anybody, so that the file does not grow with the
// size of the user directory.
const maxEarly = 1024

// Covers reports whether the request may have had a tombstone that was deleted.
func (f *Forgotten) Covers(request broker.RequestSpan) bool {
	return f.Expired.Covers(request) || f.Early[request.Person].Covers(request) || f.Anybody.Covers(request)
}

// Add extends f to cover a request. now must be a time that has certainly passed.
func (f *Forgotten) Add(request broker.RequestSpan, now statement.Time) {
	if request.Until <= now {
		request.Person = ""
		f.Expired = f.Expired.Join(request)
		return
	}
	if _, listed := f.Early[request.Person]; request.Person == "" || (!listed && len(f.Early) >= maxEarly) {
		request.Person = ""
		f.Anybody = f.Anybody.Join(request)
		return
	}
	if f.Early == nil {
		f.Early = map[statement.Person]broker.RequestSpan{}
	}
	f.Early[request.Person] = f.Early[request.Person].Join(request)
}

// Expire moves the spans that have ended by now to Expired.
func (f *Forgotten) Expire(now statement.Time) {
	if f.Anybody.Until <= now {
		f.Expired = f.Expired.Join(f.Anybody)
		f.Anybody = broker.RequestSpan{}
	}
	maps.DeleteFunc(f.Early, func(_ statement.Person, span broker.RequestSpan) bool {
		if span.Until <= now {
			f.Add(span, now)
		}
		return span.Until <= now
	})
}

// Rewind corrects spans that were added while clocks were ahead. Requests from before now stay covered, and later ones
// no longer are.
func (f *Forgotten) Rewind(now statement.Time) {
	if expired := f.Expired; expired.Until > now {
		f.Expired = broker.RequestSpan{}
		f.Add(expired, now)
	}
	f.Anybody = f.Anybody.Before(now)
	for person, span := range f.Early {
		f.Early[person] = span.Before(now)
	}
}

// PutForgotten saves the summary of deleted tombstones. On a full disk it uses the reserved space, because the
// tombstones can be deleted only afterwards.
func (s *AgentDir) PutForgotten(f Forgotten) error { return s.PutJSON(f, ForgottenFile) }

// loadForgotten reads the summary of deleted tombstones. A damaged file is replaced by one that covers every request up
// to the newest time that this host has seen.
func (s *AgentDir) loadForgotten(newest statement.Time) Forgotten {
	var f Forgotten
	err := s.ReadJSON(&f, ForgottenFile)
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrHung) || IsShortage(err) {
		return f // if the read hung or lacked resources, Load reports the error
	}
	f = Forgotten{Anybody: broker.WidestSpan(max(newest, statement.TimeOf(s.now())))}
	s.log.Error("a state file is damaged; earlier requests that this host has not received yet must be submitted again", "file",
		s.Path(ForgottenFile), "why", err, "error", s.PutForgotten(f))
	return f
}

// DropRequests deletes the grant proofs and then the tombstones of requests that Forgotten covers. In this order, a
// crash never leaves a grant proof without its tombstone.
func (s *AgentDir) DropRequests(requests []statement.Hash) {
	for _, request := range requests {
		s.keepUnsynced(dossierPath(broker.StemOf(request)), change{isRemoved: true})
	}
	s.Sync(DossierDir)
	for _, request := range requests {
		s.keepUnsynced(filepath.Join(TombstoneDir, request.String()+".json"), change{isRemoved: true})
	}
}

// isTombstoneNeeded reports whether path is a tombstone that cannot be deleted yet, because its grant proof is still on
// disk or Forgotten is not saved.
func (s *AgentDir) isTombstoneNeeded(path string) bool {
	request, err := statement.ParseHash(strings.TrimSuffix(filepath.Base(path), ".json"))
	return filepath.Dir(path) == TombstoneDir && err == nil &&
		(!s.IsSaved(ForgottenFile) || !s.IsSaved(dossierPath(broker.StemOf(request))))
}
