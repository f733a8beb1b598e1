package event

import "pim-ssh/broker"

// WithTexts returns the event with the code in its Why field replaced by a readable message. That is the form in which
// rules version 4 logged reasons. It is for human readers, and for programs that do not know the codes.
func WithTexts(e Event) Event {
	withText := func(r broker.Reason) broker.Reason { return broker.Reason{Text: r.String()} }
	switch e := e.(type) {
	case *StatementRefused:
		copied := *e
		refusal := e.Why.Refusal(e.Error, e.Hint)
		copied.Why = withText(e.Why)
		copied.Hint = &refusal.Hint
		return &copied
	case *GrantRevoked:
		copied := *e
		copied.Why = withText(e.Why)
		return &copied
	case *RequestExpired:
		copied := *e
		copied.Why = withText(e.Why)
		return &copied
	}
	return e
}
