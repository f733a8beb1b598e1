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

// Forgotten keeps ended grants from being replayed after their tombstones, the files that mark them as ended, are
// deleted.
//
// Instead of listing each request, it stores pairs of times (broker.RequestSpan): the latest creation time among the
// requests, and the latest time until which any of them could give access. If neither time of a request is later than
// the stored pair, the host accepts no new grant proof for it.
//
// The stored times come from the requests, never from the host's clock. So a wrong clock cannot defeat the check, and
// requests that are created later are not affected.
type Forgotten struct {
	// Expired holds the time bounds for requests that had certainly expired when their tombstones were deleted. It
	// matters only if the host's clock is wrong, because otherwise they are refused as expired anyway.
	Expired broker.RequestSpan `json:"expired,omitzero"`
	// Early holds the time bounds, per user, for requests whose tombstones had to be deleted before they expired, to
	// free space. The bounds may also match an older request by the same user that is still waiting for approval, which
	// the host then refuses too.
	Early map[statement.Person]broker.RequestSpan `json:"early,omitempty"`
	// Anybody is the fallback for the Early map, and its bounds apply to the requests of all users. It is used if a
	// deleted tombstone's user is unknown, or if the map already has maxEarly users.
	Anybody broker.RequestSpan `json:"anybody,omitzero"`
}

// maxEarly limits the number of users in Forgotten.Early, so that the file stays small however many users there are.
// The requests of further users go into Forgotten.Anybody.
const maxEarly = 1024

// Covers reports whether a request falls within any of f's time bounds. The host must refuse such a request, because it
// cannot rule out that the request's grant has already ended.
func (f *Forgotten) Covers(request broker.RequestSpan) bool {
	return f.Expired.Covers(request) || f.Early[request.Person].Covers(request) || f.Anybody.Covers(request)
}

// Add extends f's time bounds to include an ended request, so that the request is still refused after its tombstone is
// deleted. The argument "now" must be a time that has certainly passed, not the reading of a clock that may be ahead.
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

// Expire compacts f. Once all the requests in an entry of f.Early, or in f.Anybody, have expired, it merges that entry
// into f.Expired.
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

// Rewind repairs f after clocks that were set too far ahead have been corrected. The times stored in f may then be in
// the future, so that f would block new requests too. Rewind lowers them, so that f blocks only requests created before
// now.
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

// PutForgotten saves f, which replaces the files that mark individual grants as ended (tombstones). On a full disk, it
// uses the reserved space. It cannot free space by deleting the tombstones first, because they must stay until f is
// saved.
func (s *AgentDir) PutForgotten(f Forgotten) error { return s.PutJSON(f, ForgottenFile) }

// loadForgotten reads the state that PutForgotten saved. If the file is damaged, we no longer know which requests have
// ended. It is then replaced by one that blocks every request created up to the newest time that this host has seen.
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

// DropRequests deletes the files of ended requests, which must already have been added to Forgotten. It deletes the
// grant proofs before the tombstones, so that a crash cannot leave a proof without the file that marks it as ended.
func (s *AgentDir) DropRequests(requests []statement.Hash) {
	for _, request := range requests {
		s.keepUnsynced(dossierPath(broker.StemOf(request)), change{isRemoved: true})
	}
	s.Sync(DossierDir)
	for _, request := range requests {
		s.keepUnsynced(filepath.Join(TombstoneDir, request.String()+".json"), change{isRemoved: true})
		s.keepUnsynced(commandPath(broker.StemOf(request)), change{isRemoved: true})
	}
}

// isTombstoneNeeded reports whether path is a tombstone that must stay on disk for now. It may go only once its grant
// proof is deleted from disk and ForgottenFile is saved. Otherwise the ended grant could come back after a reboot.
func (s *AgentDir) isTombstoneNeeded(path string) bool {
	request, err := statement.ParseHash(strings.TrimSuffix(filepath.Base(path), ".json"))
	return filepath.Dir(path) == TombstoneDir && err == nil &&
		(!s.IsSaved(ForgottenFile) || !s.IsSaved(dossierPath(broker.StemOf(request))))
}
