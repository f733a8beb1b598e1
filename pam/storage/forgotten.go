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
// Instead of listing the requests, it stores upper bounds (spans) on when they were created and on how long they could
// give access. The host accepts no new grant proof for a request within both bounds, whatever its clock says. The
// bounds come from the requests and never from the clock, so a request that is made later is not affected.
type Forgotten struct {
	// Expired covers the requests whose tombstones were deleted after the grant had certainly expired. A host with a
	// correct clock would refuse all of these anyway.
	Expired broker.RequestSpan `json:"expired,omitzero"`
	// Early covers, for each user, the requests whose tombstones were deleted before expiry to free space. As a side
	// effect, the host may refuse an older request of that user that is still waiting for approval.
	Early map[statement.Person]broker.RequestSpan `json:"early,omitempty"`
	// Anybody is like Early, but applies to the requests of all users. It is used if a tombstone's user is unknown, or
	// Early is full.
	Anybody broker.RequestSpan `json:"anybody,omitzero"`
}

// maxEarly limits the number of users in Forgotten.Early, so that the file stays small however many users there are.
// The requests of further users go into Forgotten.Anybody.
const maxEarly = 1024

// Covers reports whether the host must refuse a request, because it may be one of the ended requests whose tombstones
// were deleted.
func (f *Forgotten) Covers(request broker.RequestSpan) bool {
	return f.Expired.Covers(request) || f.Early[request.Person].Covers(request) || f.Anybody.Covers(request)
}

// Add widens f so that the request stays refused after its tombstone is deleted. The time passed as now must not be
// ahead of the true time, even if the host's clock is wrong.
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

// Expire merges the entries of f.Early and f.Anybody into f.Expired, once their requests can no longer give access.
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

// Rewind repairs f after clocks were wrongly set ahead. Its bounds may then lie in the future, which would block new
// requests. Afterwards, only requests created before now are still refused.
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

// DropRequests deletes the files of ended requests, which must already have been added to Forgotten. It deletes the
// grant proofs before the tombstones, so that a crash cannot leave a proof without the file that marks it as ended.
func (s *AgentDir) DropRequests(requests []statement.Hash) {
	for _, request := range requests {
		s.keepUnsynced(dossierPath(broker.StemOf(request)), change{isRemoved: true})
	}
	s.Sync(DossierDir)
	for _, request := range requests {
		s.keepUnsynced(filepath.Join(TombstoneDir, request.String()+".json"), change{isRemoved: true})
	}
}

// isTombstoneNeeded reports whether path is a tombstone that must stay on disk for now. It may go only once its grant
// proof is deleted from disk and ForgottenFile is saved. Otherwise the ended grant could come back after a reboot.
func (s *AgentDir) isTombstoneNeeded(path string) bool {
	request, err := statement.ParseHash(strings.TrimSuffix(filepath.Base(path), ".json"))
	return filepath.Dir(path) == TombstoneDir && err == nil &&
		(!s.IsSaved(ForgottenFile) || !s.IsSaved(dossierPath(broker.StemOf(request))))
}
