package statement

import "strings"

// A host that sends the end of a grant ahead of earlier reports says so, and reports the end again behind them, without
// sessions or processes. Both stand in Why, because brokers and readers of 0.2.0 refuse other fields.
const (
	WhyAhead    = "; earlier reports follow" // added to how the grant ended
	WhyCaughtUp = "no earlier report waits any more"
)

// IsEndAhead reports whether a grant is over on the host, and more of its reports may come.
func (r Report) IsEndAhead() bool { return r.What == GrantEnded && strings.HasSuffix(r.Why, WhyAhead) }

// IsCaughtUp reports whether this is the second report of an end that was sent ahead.
func (r Report) IsCaughtUp() bool { return r.What == GrantEnded && r.Why == WhyCaughtUp }
