package broker

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// RequestSpan summarises one or more requests: who made them, when, and the latest time at which they could give
// access. That time is an upper bound, which no later approval or policy can exceed.
type RequestSpan struct {
	Person statement.Person `json:"person,omitzero"` // empty if the requester is unknown
	Asked  statement.Time   `json:"asked"`           // the request was created at or before this time
	Until  statement.Time   `json:"until"`           // the request cannot give access after this time
}

// SpanOf returns the RequestSpan of a single request. To get the latest possible end of access, it assumes that the
// request is approved just as it expires.
func SpanOf(r statement.Request) RequestSpan {
	longest := min(max(r.Duration, 0), policy.MaxWindow)
	return RequestSpan{r.Person, r.Created, max(r.EarliestStart(), r.Expires).Add(longest)}
}

// WidestSpan returns a RequestSpan that covers any request, from any user, that brokers could have accepted by the
// given time. It assumes the largest allowed clock skew, wait for approval and grant duration.
func WidestSpan(by statement.Time) RequestSpan {
	asked := by.Add(MaxAhead)
	return RequestSpan{Asked: asked, Until: asked.Add(statement.MaxLifetime + policy.MaxWindow)}
}

// Span returns the RequestSpan of the request in a grant proof. It need not verify signatures: a request is identified
// by its hash, so altering its times would make it a different request. A payload that is not a valid request can never
// give access, so it gets the zero span.
func (d Dossier) Span() RequestSpan {
	r, known := statement.Remembered(d.Request).(statement.Request)
	if !known && statement.DecodeStrict(d.Request.Payload, &r) != nil {
		return RequestSpan{}
	}
	return SpanOf(r)
}

// Covers reports whether every request that the other span describes also falls within s. Both spans must be for the
// same user, unless s names no user. The other span's latest request time and latest end of access must be no later
// than those of s. The zero span covers nothing.
func (s RequestSpan) Covers(other RequestSpan) bool {
	return s.Until != 0 && (s.Person == "" || s.Person == other.Person) && other.Asked <= s.Asked &&
		other.Until <= s.Until
}

// Join returns the narrowest span that covers both.
func (s RequestSpan) Join(other RequestSpan) RequestSpan {
	switch {
	case s.Until == 0:
		return other
	case other.Until == 0:
		return s
	case s.Person != other.Person:
		s.Person = ""
	}
	return RequestSpan{s.Person, max(s.Asked, other.Asked), max(s.Until, other.Until)}
}

// Before narrows the span to requests that the brokers had accepted by the time t. Such a request cannot have been
// created later, or give access for longer, than WidestSpan(t) allows.
func (s RequestSpan) Before(t statement.Time) RequestSpan {
	widest := WidestSpan(t)
	return RequestSpan{s.Person, min(s.Asked, widest.Asked), min(s.Until, widest.Until)}
}
