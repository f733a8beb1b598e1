package broker

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// RequestSpan says who made a request and until when it could give access, under any later approvals and policies.
type RequestSpan struct {
	Person statement.Person `json:"person,omitzero"` // empty if the requester is unknown
	Asked  statement.Time   `json:"asked"`           // the request was created at or before this time
	Until  statement.Time   `json:"until"`           // the request cannot give access after this time
}

// SpanOf returns the span of a request. It assumes the latest possible window, with an approval just as the request
// expires.
func SpanOf(r statement.Request) RequestSpan {
	longest := min(max(r.Duration, 0), policy.MaxWindow)
	return RequestSpan{r.Person, r.Created, max(r.EarliestStart(), r.Expires).Add(longest)}
}

// WidestSpan returns a span that covers every request that brokers can have accepted by the given time.
func WidestSpan(by statement.Time) RequestSpan {
	asked := by.Add(MaxAhead)
	return RequestSpan{Asked: asked, Until: asked.Add(statement.MaxLifetime + policy.MaxWindow)}
}

// Span returns the span of the grant proof's request. It verifies no signature, because the request's hash determines
// the span. A payload that is not a valid request can never give access, so it gets the zero span.
func (d Dossier) Span() RequestSpan {
	r, known := statement.Remembered(d.Request).(statement.Request)
	if !known && statement.DecodeStrict(d.Request.Payload, &r) != nil {
		return RequestSpan{}
	}
	return SpanOf(r)
}

// Covers reports whether the other span has the same user as s, and was neither requested later nor lasts longer. A
// span without a user covers anybody's requests. The zero span covers nothing.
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

// Before narrows a span to the requests that brokers can have accepted by the given time.
func (s RequestSpan) Before(t statement.Time) RequestSpan {
	widest := WidestSpan(t)
	return RequestSpan{s.Person, min(s.Asked, widest.Asked), min(s.Until, widest.Until)}
}
