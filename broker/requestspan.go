package broker

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// RequestSpan says whose a request is and how long it can matter, whatever approvals and policies follow.
type RequestSpan struct {
	Person statement.Person `json:"person,omitzero"` // empty: not known
	Asked  statement.Time   `json:"asked"`           // the request was created at or before this time
	Until  statement.Time   `json:"until"`           // no window of the request ends later
}

// SpanOf returns the span of a request. A window begins at the latest with an approval at the request's expiry.
func SpanOf(r statement.Request) RequestSpan {
	longest := min(max(r.Duration, 0), policy.MaxWindow)
	return RequestSpan{r.Person, r.Created, max(r.EarliestStart(), r.Expires).Add(longest)}
}

// WidestSpan covers every request that brokers had taken by a given time.
func WidestSpan(by statement.Time) RequestSpan {
	asked := by.Add(MaxAhead)
	return RequestSpan{Asked: asked, Until: asked.Add(statement.MaxLifetime + policy.MaxWindow)}
}

// Span returns the span of the dossier's request. It verifies no signature, because the request's hash fixes the span.
// Bytes that are no request never open a window, and have the zero span.
func (d Dossier) Span() RequestSpan {
	r, known := statement.Remembered(d.Request).(statement.Request)
	if !known && statement.DecodeStrict(d.Request.Payload, &r) != nil {
		return RequestSpan{}
	}
	return SpanOf(r)
}

// Covers reports whether another request is the same person's, was not made later and does not last longer. A span
// without a person covers anybody's requests. The zero span covers nothing.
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

// Before narrows a span to the requests that brokers can have taken by a given time.
func (s RequestSpan) Before(t statement.Time) RequestSpan {
	widest := WidestSpan(t)
	return RequestSpan{s.Person, min(s.Asked, widest.Asked), min(s.Until, widest.Until)}
}
