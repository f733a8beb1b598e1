package requestview

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// When a grant is ended early, each host confirms that with a signed report. Package reader works out which hosts have
// done so. This file formats the result for all commands and web pages.

// UnconfirmedText describes an early end that some hosts have not confirmed, such as "revoked, not yet confirmed by
// db1; sessions there may run until 01:59".
func UnconfirmedText(c *cli.Connection, end api.EarlyEnd) string {
	how := c.State(string(end.Phase))
	if end.Phase == broker.PhaseLapsed {
		how = "shortened by the policy"
	}
	return fmt.Sprintf("%s, not yet confirmed by %s; sessions there may run until %s", how, unconfirmedNames(end),
		c.Instant(end.Until))
}

// unconfirmedNames lists the hosts that have not confirmed a grant's end, as in "db1, db2, db3, db4, db5 and 7 more".
func unconfirmedNames(end api.EarlyEnd) string {
	const shown = 5
	var names []string
	for _, host := range end.Unconfirmed[:min(shown, len(end.Unconfirmed))] {
		name := string(host.Host)
		if listing := fsm.Listing(host.Listing); listing == fsm.HostDropped || listing == fsm.HostRemoved {
			name += " (" + host.Listing + ")"
		}
		names = append(names, name)
	}

	if more := end.Hosts - end.Confirmed - len(names); more > 0 {
		return fmt.Sprintf("%s and %d more", text.Join(names, ", "), more)
	}
	return text.Join(names, ", ")
}

// ConfirmedBy says which hosts have confirmed a grant's end, as in "every host (db1, db2)" or "1 of 2 hosts (db1)". It
// returns "" if none has.
func ConfirmedBy(end reader.End) string {
	var names []statement.HostName
	for _, e := range end.EndedOn {
		names = append(names, e.Host)
	}
	switch {
	case len(names) == 0:
		return ""
	case len(end.Unconfirmed) > 0:
		return fmt.Sprintf("%d of %d hosts (%s)", end.Confirmed, end.Hosts, summary.Some(names, ", "))
	case end.Verdict.State != verdict.Verified:
		return fmt.Sprintf("every known host (%s)", summary.Some(names, ", "))
	}
	return fmt.Sprintf("every host (%s)", summary.Some(names, ", "))
}

// HostsNote returns a caveat to show when all known hosts have confirmed a grant's end, but the grant may cover other
// hosts too. For example, if it selects hosts by label, we cannot verify that the brokers listed them all. It returns
// "" if no caveat is needed.
func HostsNote(end reader.End) string {
	isByLabel := slices.ContainsFunc(end.Verdict.Reasons, func(r verdict.Reason) bool { return r.Code == hostverify.HostsUnknown })
	switch {
	case end.State != api.EndConfirmed || end.Verdict.State == verdict.Verified:
		return ""
	case !isByLabel:
		return end.Verdict.Reasons[0].Text
	case end.Hosts == 0:
		return "no enrolled host has the grant's labels (unverified)"
	}
	return "the grant selects hosts by label, so the list of hosts is unverified"
}

// DisputedText returns a warning if the broker acts as if a host had confirmed the grant's end, but cannot show a
// signed report from that host. Otherwise it returns "".
func DisputedText(end reader.End) string {
	if len(end.Disputed) == 0 || end.IsSettled() {
		return ""
	}
	return fmt.Sprintf("the broker is not waiting for %[1]s, but shows no signed report from %[1]s; if this lasts, tell an operator",
		summary.Some(end.Disputed, ", "))
}

// Confirmation tells the user whether hosts have confirmed that a grant ended early. The zero value shows nothing.
type Confirmation struct {
	End     *reader.End // nil if the grant has not ended early, or brokers could not tell
	Warning string      // set if sessions may still be running, or if that could not be checked
}

// NewConfirmation returns the Confirmation for an early end, with a warning if sessions may still be running.
func NewConfirmation(c *cli.Connection, end *reader.End) Confirmation {
	if end.IsSettled() {
		return Confirmation{End: end}
	}
	return Confirmation{end, UnconfirmedText(c, end.EarlyEnd)}
}

// ConfirmationOf checks whether hosts have confirmed the end of a request's grant. It returns the zero value unless the
// grant is over.
func ConfirmationOf(ctx context.Context, c *cli.Connection, r client.Request, reports *reader.GrantReports) Confirmation {
	if r.Grant == nil || IsOpen(r, c.Clock()) {
		return Confirmation{}
	}
	return readConfirmation(ctx, c, reports, r.Grant.Ended, r.Grant.Until)
}

// QuickConfirmationOf is like ConfirmationOf, but skips verifying the hosts' reports if the grant has many hosts. It
// then returns a warning that gives the broker's count of confirmations, and says that the count is unverified.
func QuickConfirmationOf(ctx context.Context, c *cli.Connection, r client.Request, reports *reader.GrantReports) Confirmation {
	if r.Grant == nil || IsOpen(r, c.Clock()) {
		return Confirmation{}
	}

	end := reports.ReadLargeEnd(ctx)
	if end == nil {
		return ConfirmationOf(ctx, c, r, reports)
	}

	claim := end.Claim
	text := fmt.Sprintf("the end is unverified: the broker reports that %d of %d hosts have confirmed it", claim.Confirmed, claim.Hosts)
	if len(claim.Unconfirmed) > 0 {
		text += ", but not " + unconfirmedNames(claim)
	}
	if c.Clock() < claim.Until {
		text += "; sessions may run until " + c.Instant(claim.Until)
	}
	return Confirmation{Warning: text + "; to verify every host: pim-ssh show " + cli.ShortID(r.GrantID()) + " --verify-hosts"}
}

func readConfirmation(ctx context.Context, c *cli.Connection, reports *reader.GrantReports, ended *broker.Ended,
	until statement.Time) Confirmation {
	endedAt := until
	if ended != nil {
		endedAt = ended.At
	}

	end, err := reports.ReadEnd(ctx, endedAt)
	switch {
	case end != nil:
		return NewConfirmation(c, end)
	case ended == nil || c.Clock() >= until:
		return Confirmation{}
	case err == nil:
		err = ErrNoEarlyEnd
	}
	return Confirmation{Warning: fmt.Sprintf("cannot check which hosts have confirmed the end, so sessions may run until %s: %v",
		c.Instant(until), cli.Cause(err))}
}

// ErrNoEarlyEnd means that we know that a grant has ended early, but when we ask the broker for the hosts'
// confirmations, it reports no such end.
var ErrNoEarlyEnd = errors.New("the broker does not report that the grant has ended")

// AddTo inserts two fields below the "state" field of a request's card: a warning if sessions may still be running, and
// the hosts that have confirmed the grant's end.
func (n Confirmation) AddTo(card term.Card) term.Card {
	warning := term.Field{Label: "warning", InSummary: true, Lines: n.warnings(), Tone: term.Danger}
	confirmed := term.Field{Label: "confirmed"}
	if end := n.End; end != nil {
		if by := ConfirmedBy(*end); by != "" {
			confirmed.Lines = []string{"by " + by}
		}
		if end.State == api.EndExpired {
			confirmed.Lines = append(confirmed.Lines, "not by "+unconfirmedNames(end.EarlyEnd)+", but the window is over")
		}
		confirmed.Lines = append(confirmed.Lines, cli.NonEmpty(HostsNote(*end))...)
	}

	state := slices.IndexFunc(card.Fields, func(f term.Field) bool { return f.Label == stateLabel })
	card.Fields = slices.Insert(slices.Clone(card.Fields), state+1, warning, confirmed)
	return card
}

func (n Confirmation) warnings() []string {
	if n.End == nil {
		return cli.NonEmpty(n.Warning)
	}
	return append(cli.NonEmpty(n.Warning), cli.NonEmpty(DisputedText(*n.End))...)
}

// ListUnconfirmed asks the broker for the grants that were ended early, but whose end some host has not confirmed yet.
// The list has only grants that this user may see, newest first.
func ListUnconfirmed(ctx context.Context, c *cli.Connection) ([]api.EarlyEnd, error) {
	ends, err := reader.NewReports(c.Client).ListUnconfirmed(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot list the revocations that hosts have not confirmed: %w", err)
	}
	return ends, nil
}

// MaxWarnings limits the number of warnings about grants whose end is unconfirmed. One host that is down can cause
// hundreds.
const MaxWarnings = 20

// UnconfirmedWarnings returns up to MaxWarnings warnings about grants whose end is unconfirmed. If ListUnconfirmed
// returned an error, pass it as err, and it becomes the first warning.
func UnconfirmedWarnings(c *cli.Connection, ends []api.EarlyEnd, err error) (warnings []string) {
	if err != nil {
		warnings = []string{err.Error()}
	}
	for _, end := range ends[:min(MaxWarnings, len(ends))] {
		warnings = append(warnings, fmt.Sprintf("%s (%s for %s): %s", cli.ShortID(end.Grant), end.Role, end.Person,
			UnconfirmedText(c, end)))
	}
	if more := len(ends) - MaxWarnings; more > 0 {
		warnings = append(warnings, fmt.Sprintf("and %s; pim-ssh web lists them all", text.Count(more, "more unconfirmed revocation")))
	}
	return warnings
}
