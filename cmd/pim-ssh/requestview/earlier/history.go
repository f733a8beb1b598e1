package earlier

import (
	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/term"
)

// History holds a requester's earlier grants, formatted for a web page. The zero value shows nothing.
type History struct {
	Heading         string
	Failure, Denial []term.Field
	Latest, Older   []Grant
}

// Grant is one grant of a History.
type Grant struct {
	ID            broker.GrantID
	From          statement.Time
	Where, Reason string
	IsUnverified  bool
	Done          string // activity under the grant, as reported by the brokers
	IsUnusual     bool   // the grant was revoked, or a host refused an action or found changes that the user left on it
	Reports       []term.Field
}

// NewHistory formats a requester's earlier grants for a web page. Pass it both results of Reports.ReadEarlier,
// including the error.
func NewHistory(e reader.Earlier, err error) History {
	if err != nil {
		return History{Failure: failure(err)}
	}
	var all []Grant
	for _, g := range e.Grants {
		all = append(all, Grant{ID: g.ID, From: g.From, Where: terms(g), Reason: word(g.Reason), IsUnverified: g.Unverified != "",
			Done: done(g) + "; " + ending(g), IsUnusual: isUnusual(g),
			Reports: reportFields(g)})
	}
	latest := min(len(all), maxShort)
	return History{Heading: heading(len(all), e.More), Denial: denial(e), Latest: all[:latest], Older: all[latest:]}
}
