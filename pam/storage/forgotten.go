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

// Forgotten stands in for the tombstones that were deleted: it covers the request of each. The host takes no new
// dossier of a request that it covers, whatever the clock says. Its times come from requests and never from the clock,
// so it never covers a request that is made later.
type Forgotten struct {
	// Expired covers tombstones whose last possible window was over. It refuses nothing that a right clock allows.
	Expired broker.RequestSpan `json:"expired,omitzero"`
	// Early covers tombstones that were deleted to make room, by person. It also covers that person's older requests
	// that still wait for approval.
	Early map[statement.Person]broker.RequestSpan `json:"early,omitempty"`
	// Anybody is Early for tombstones whose person is not known.
	Anybody broker.RequestSpan `json:"anybody,omitzero"`
}

// maxEarly is how many people Forgotten.Early tells apart. Those beyond it share Anybody, so the file does not
// grow with a directory.
const maxEarly = 1024

// Covers reports whether a deleted tombstone may have been that of a request.
func (f *Forgotten) Covers(request broker.RequestSpan) bool {
	return f.Expired.Covers(request) || f.Early[request.Person].Covers(request) || f.Anybody.Covers(request)
}

// Add covers one more request. The time now must be certain to have come.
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

// Expire moves what is over by now to Expired.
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

// Rewind corrects what was forgotten under clocks that were ahead. Requests from before now stay covered, and later
// ones are not.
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

// PutForgotten writes what stands in for deleted tombstones. On a full disk it uses the reserved room, because the
// tombstones make room only after that.
func (s *Spool) PutForgotten(f Forgotten) error { return s.PutJSON(f, ForgottenFile) }

// loadForgotten reads what stands in for deleted tombstones. A damaged file counts as covering every request up to the
// newest time that this host has seen, and is replaced by one that says so.
func (s *Spool) loadForgotten(newest statement.Time) Forgotten {
	var f Forgotten
	err := s.ReadJSON(&f, ForgottenFile)
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrHung) || IsShortage(err) {
		return f // in the last two cases, Load fails
	}
	f = Forgotten{Anybody: broker.WidestSpan(max(newest, statement.TimeOf(s.now())))}
	s.log.Error("a state file is damaged; earlier requests that this host has not received yet must be submitted again", "file",
		s.Path(ForgottenFile), "why", err, "error", s.PutForgotten(f))
	return f
}

// DropRequests deletes the dossiers and then the tombstones of requests that Forgotten covers. In this order, no crash
// leaves a dossier without its tombstone.
func (s *Spool) DropRequests(requests []statement.Hash) {
	for _, request := range requests {
		s.keepUnsynced(dossierPath(broker.StemOf(request)), change{isRemoved: true})
	}
	s.Sync(DossierDir)
	for _, request := range requests {
		s.keepUnsynced(filepath.Join(TombstoneDir, request.String()+".json"), change{isRemoved: true})
	}
}

// isTombstoneNeeded reports whether a file is a tombstone that must stay on disk for now, because the disk still has its
// dossier or lacks what stands in for it.
func (s *Spool) isTombstoneNeeded(path string) bool {
	request, err := statement.ParseHash(strings.TrimSuffix(filepath.Base(path), ".json"))
	return filepath.Dir(path) == TombstoneDir && err == nil &&
		(!s.IsSaved(ForgottenFile) || !s.IsSaved(dossierPath(broker.StemOf(request))))
}
