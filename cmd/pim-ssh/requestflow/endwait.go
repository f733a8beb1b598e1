package requestflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
)

const (
	hostsTimeout = 5 * time.Second // how long to wait for hosts to confirm a grant's end, without --wait
	// The pause between polls, per thousand hosts of the grant. Larger grants are polled less often, because each
	// response lists all their hosts.
	hostsPause = 100 * time.Millisecond
	// slowPause makes polling less frequent during a long wait. It is added to each pause once the command has waited
	// for hostsTimeout.
	slowPause = time.Second
)

// ErrUnconfirmed is wrapped by the error of End if the grant was ended, but some host has not confirmed that.
var ErrUnconfirmed = errors.New("the end is not confirmed")

// revocationJSON says which hosts have confirmed that a grant ended early.
type revocationJSON struct {
	State       api.EndState          `json:"state"`
	Until       statement.Time        `json:"until,omitzero"` // the time until which sessions may still run on the unconfirmed hosts
	Hosts       int                   `json:"hosts"`
	Confirmed   int                   `json:"confirmed"`
	Unconfirmed []api.UnconfirmedHost `json:"unconfirmed"`
	// Verdict says whether the hosts' signed reports prove that the grant has ended everywhere. It is omitted if State
	// is "unknown".
	Verdict verdict.Verdict `json:"verdict,omitzero"`
}

// endUnknown is the JSON state when the hosts' confirmations could not be read.
const endUnknown api.EndState = "unknown"

func newRevocationJSON(n requestview.Confirmation) *revocationJSON {
	switch end := n.End; {
	case end != nil:
		return &revocationJSON{end.State, end.Until, end.Hosts, end.Confirmed, end.Unconfirmed, end.Verdict}
	case n.Warning != "":
		return &revocationJSON{State: endUnknown}
	}
	return nil
}

// endWatcher tracks the hosts' confirmations that a grant has ended.
type endWatcher struct {
	id      broker.GrantID
	grant   *broker.Grant        // nil unless the grant has been verified
	reports *reader.GrantReports // nil until the grant has been read

	// The grant's user and hosts. Unlike the grant field, these are also set for a grant that could not be verified.
	user    statement.Person
	hosts   []statement.HostName
	granted string // the role, or one command
}

// readGrant fetches the grant, unless an earlier call has already done so.
func (w *endWatcher) readGrant(ctx context.Context, c *cli.Connection) error {
	if w.reports != nil {
		return nil
	}

	r, err := c.Grant(ctx, string(w.id))
	if u, found := reader.FindUnverified(ctx, c.Client, string(w.id), err); found {
		w.reports = reader.NewReports(c.Client).OfUnverified(u)
		w.user = u.Claimed.Person
		w.hosts = u.Claimed.Hosts
		return nil
	}
	if err == nil {
		w.grant = r.Grant
		w.granted = requestview.Granted(r)
		w.reports = reader.NewReports(c.Client).Of(r)
		w.user = r.Person
		w.hosts = r.Grant.Hosts
	}
	return err
}

// describe returns "alice's grant of db-admin on db1", or the grant's ID if it cannot be read.
func (w *endWatcher) describe(ctx context.Context, c *cli.Connection) string {
	ctx, cancel := context.WithTimeout(ctx, hostsTimeout)
	defer cancel()
	if w.readGrant(ctx, c) != nil {
		return cli.ShortID(w.id)
	}
	g := w.grant
	if g == nil {
		return cli.ShortID(w.id) + ", an unverified grant"
	}
	return fmt.Sprintf("%s's grant of %s on %s", g.Person, w.granted, cli.ShortScope(g.Hosts, g.Labels))
}

// read checks once which hosts have confirmed that the grant has ended. Even with an error, it may return the
// confirmations that it could read.
func (w *endWatcher) read(ctx context.Context, c *cli.Connection) (*reader.End, error) {
	if err := w.readGrant(ctx, c); err != nil {
		return nil, err
	}
	// ReadEnd takes the time at which the grant ended, and expects no confirmation from hosts that enrolled later. We
	// know that time only from the broker, which could lie. So pass broker.Never, which makes every host have to
	// confirm.
	end, err := w.reports.ReadEnd(ctx, broker.Never)
	if end == nil {
		return nil, cmp.Or(err, requestview.ErrNoEarlyEnd)
	}
	return end, err
}

// await polls until every host has confirmed the end, the grant expires, or the timeout passes. It returns the last
// state that it could read. If once is set, it polls only once.
func (w *endWatcher) await(ctx context.Context, c *cli.Connection, timeout time.Duration, once bool) requestview.Confirmation {
	wait, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	var last requestview.Confirmation
	for slowFrom := time.Now().Add(hostsTimeout); ; {
		end, err := w.read(wait, c)
		pause := hostsPause
		isFinal := err != nil && wait.Err() == nil && broker.KindOf(err) != broker.Unavailable
		switch {
		case end != nil && end.IsSettled():
			return requestview.NewConfirmation(c, end)
		case end != nil && !isFinal && (err == nil || last.End == nil || end.Confirmed > last.End.Confirmed):
			last = requestview.NewConfirmation(c, end)
			pause *= time.Duration(1 + end.Hosts/1000)
		case isFinal, last.End == nil && (last.Warning == "" || wait.Err() == nil):
			last = requestview.Confirmation{Warning: fmt.Sprintf("cannot check which hosts have confirmed the end: %v", cli.Cause(err))}
		}

		if time.Now().After(slowFrom) {
			pause += slowPause
		}
		if once || isFinal || !backoff.Sleep(wait, pause) {
			return last
		}
	}
}

// awaitAll waits for hosts to confirm the end of w's grant, and then the end of each other grant in the list. Those are
// typically extensions, which hosts end and confirm separately.
//
// It returns the result for the first grant whose end stays unconfirmed. If all are confirmed, it returns the result
// for w's grant.
func (w *endWatcher) awaitAll(ctx context.Context, c *cli.Connection, grants []grantToEnd, timeout time.Duration,
	once bool) requestview.Confirmation {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	own := w.await(ctx, c, timeout, once)

	for _, g := range grants {
		hasExpired := g.Until != 0 && c.Clock() >= g.Until
		if own.Warning != "" || g.ID == w.id || hasExpired {
			continue
		}
		other := endWatcher{id: g.ID}
		if n := other.await(ctx, c, timeout, once); n.Warning != "" {
			return n
		}
	}
	return own
}

// unconfirmedError returns the error when some host has not confirmed. It has the exit code of a timeout.
func unconfirmedError(how statement.How, id broker.GrantID, timeout time.Duration, warning string) error {
	command := "cancel"
	if how == statement.Revoke {
		command = "revoke"
	}
	again := fmt.Sprintf("pim-ssh %s %s --wait %s", command, id, statement.Seconds(timeout/time.Second).Text())
	return &broker.Error{Msg: warning, Err: errors.Join(ErrUnconfirmed, &cli.TimedOut{Hint: again})}
}

// printProgress prints which hosts have confirmed that the grant has ended. For the other hosts it prints a likely
// cause, such as how long they have been out of contact.
func (w *endWatcher) printProgress(c *cli.Connection, end reader.End) {
	if by := requestview.ConfirmedBy(end); by != "" {
		c.Term.Info("confirmed by %s; %s", by, w.closedText(end.EndedOn))
	}
	c.Term.WarnEach(w.reports.NotesOnEnd().Lines)
	if note := requestview.HostsNote(end); note != "" {
		c.Term.Info("%s", note)
	}

	for _, host := range end.Unconfirmed[:min(len(end.Unconfirmed), api.MaxListedHosts)] {
		c.Term.Info("%s has not confirmed: %s", host.Host, whyUnconfirmed(host, c.Clock()))
	}
	if more := len(end.Unconfirmed) - api.MaxListedHosts; more > 0 {
		c.Term.Info("no confirmation yet from %s", text.Count(more, "more host"))
	}

	switch end.State {
	case api.EndExpired:
		c.Term.Info("the grant's window is over, so its sessions have ended on those hosts too")
	case api.EndUnconfirmed:
		c.Term.Info("a disconnected host ends the sessions when it reconnects or the grant expires, and accepts new ones " +
			"for as long as the role's offline setting allows (by default 15 minutes after its last contact)")
	}
}

func (w *endWatcher) closedText(ends []broker.EndedOn) string {
	// If the grant is an extension, do not say how many sessions were ended. The number would be too low, because the
	// hosts do not count the sessions that began under the original grant.
	if w.grant != nil && w.grant.Extends != "" {
		return "its sessions there have ended"
	}
	var sessions, processes int
	for _, e := range ends {
		sessions += e.Sessions
		processes += e.Processes
	}
	if sessions == 0 && processes > 0 {
		return "processes that had its groups were stopped"
	}
	if sessions == 0 {
		return "no sessions were open there"
	}
	return text.Count(sessions, "open session") + " ended"
}

func whyUnconfirmed(host api.UnconfirmedHost, now statement.Time) string {
	switch fsm.Listing(host.Listing) {
	case fsm.HostEnrolled:
		return cli.LastContact(host.LastSeen, now)
	case fsm.HostDropped:
		return "it was dropped from its pool, and may still be running"
	case fsm.HostRemoved:
		return "it was removed, so it can no longer report"
	}
	return "it is not enrolled now, or its enrolment is unverified, so no report from it can be verified"
}
