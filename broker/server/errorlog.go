package server

import (
	"errors"
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/server/ratelimit"
	"pim-ssh/broker/statement"
)

// Limits on journal lines about failed and refused API calls.
const (
	errorBurst    = 30
	errorRefill   = 0.1 // lines per second
	maxLoggedText = 500 // bytes of a path or an error, both of which the caller can choose
)

// userError is the error of an API call by a user who is authenticated and has rights in the policy.
type userError struct {
	error
	person statement.Person
}

func (e userError) Unwrap() error { return e.error }

// logFailure writes a failed or refused API call to the journal.
//
// Anybody can cause both, so the lines are limited. Each kind of error has its own limit for each user, and one for all
// other callers together. Strangers can therefore neither flood the journal nor hide a user's refused reads.
func (s *Server) logFailure(r *http.Request, err error) {
	if err == nil {
		return
	}
	kind := broker.KindOf(err)
	user, _ := errors.AsType[userError](err)
	if s.errorLines.Take(ratelimit.Sender(string(kind)+" "+string(user.person)), s.now(), 1) != nil {
		s.omittedLines.Add(1)
		return
	}

	log := s.log.With("method", r.Method, "path", text.Shorten(r.URL.Path, maxLoggedText), "from", s.source(r),
		"person", user.person, "error", text.Shorten(err.Error(), maxLoggedText), "omitted", s.omittedLines.Swap(0))
	if kind == "" || kind == broker.Unavailable {
		log.Warn("request failed")
	} else {
		log.Info("refused an API call")
	}
}
