package requests

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/backoff"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
)

const (
	hostsTimeout = 5 * time.Second        // how long the hosts of an ended grant may take to report, without --wait
	hostsPause   = 100 * time.Millisecond // for each thousand hosts, or part of it: each answer lists them all
	slowPause    = time.Second            // added once hostsTimeout has passed
)

// ErrUnconfirmed is wrapped by the error of End if the grant was ended, but some host has not confirmed that.
var ErrUnconfirmed = errors.New("the end is not confirmed")

// revocationJSON is how far the early end of a grant has come. It is verified only with --wait.
type revocationJSON struct {
	State       api.EndState          `json:"state"`
	Until       statement.Time        `json:"until,omitzero"` // sessions may run until then on the unconfirmed hosts
	Hosts       int                   `json:"hosts"`
	Confirmed   int                   `json:"confirmed"`
	Unconfirmed []api.UnconfirmedHost `json:"unconfirmed"`
}

// endUnknown is the state in JSON when brokers could not tell.
const endUnknown api.EndState = "unknown"

func newRevocationJSON(n requestview.Confirmation) *revocationJSON {
	switch end := n.End; {
	case end != nil:
		return &revocationJSON{end.State, end.Until, end.Hosts, end.Confirmed, end.Unconfirmed}
	case n.Warning != "":
		return &revocationJSON{State: endUnknown}
	}
	return nil
}

// endProgress is how far the end of a grant has come.
type endProgress struct {
	requestview.Confirmation
	note       string // which part of End is unverified
	isDisputed bool   // the broker claims more than the hosts have signed
}

// endWatcher follows the end of one grant.
type endWatcher struct {
	id         broker.GrantID
	mustVerify bool
	verifier   *endVerifier
}

// read asks a broker how far the end has come. With mustVerify, the end is settled only if that is verified.
func (w *endWatcher) read(ctx context.Context, c *cli.Connection) (p endProgress, err error) {
	if w.mustVerify && w.verifier == nil {
		if w.verifier, err = newEndVerifier(ctx, c, w.id); err != nil {
			return p, err
		}
	}
	if p.note = cli.Unverified; w.mustVerify {
		p.note = " (the broker's count; signatures are checked once all hosts report)"
	}
	if p.End, err = requestview.ReadEarlyEnd(ctx, c, w.id); err != nil || p.End == nil {
		return p, cmp.Or(err, requestview.ErrNoEarlyEnd)
	}
	if w.mustVerify && requestview.IsSettled(*p.End) {
		*p.End, err = w.verifier.verify(ctx, c, *p.End)
		p.note, p.isDisputed = w.verifier.note(), !requestview.IsSettled(*p.End)
	}
	if !requestview.IsSettled(*p.End) {
		p.Warning = requestview.UnconfirmedText(c, *p.End)
	}
	return p, err
}

// await waits until every host has confirmed the end, the grant's window is over, or the time is up. It returns the
// last state that it could read.
func (w *endWatcher) await(ctx context.Context, c *cli.Connection, timeout time.Duration) endProgress {
	wait, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var last endProgress
	for slowFrom := time.Now().Add(hostsTimeout); ; {
		p, err := w.read(wait, c)
		pause := hostsPause
		switch {
		case err == nil && p.Warning == "":
			return p
		case err == nil:
			last = p
			pause *= time.Duration(1 + p.End.Hosts/1000)
		case last.End == nil && (last.Warning == "" || wait.Err() == nil),
			wait.Err() == nil && broker.KindOf(err) != broker.Unavailable:
			last = endProgress{}
			last.Warning = fmt.Sprintf("cannot check on which hosts the grant has ended: %v", cli.Cause(err))
		}
		if time.Now().After(slowFrom) {
			pause += slowPause
		}
		if err != nil && broker.KindOf(err) != broker.Unavailable || !backoff.Sleep(wait, pause) {
			return last
		}
	}
}

// unconfirmedError is the error of a command that had to see the end confirmed. It exits as a wait that timed out.
func unconfirmedError(how statement.How, id broker.GrantID, timeout time.Duration, n requestview.Confirmation) error {
	command := "cancel"
	if how == statement.Revoke {
		command = "revoke"
	}
	again := fmt.Sprintf("pim-ssh %s %s --wait %s", command, id, cli.Duration(statement.Seconds(timeout/time.Second)))
	return &broker.Error{Msg: n.Warning, Err: errors.Join(ErrUnconfirmed, &cli.TimedOut{Hint: again})}
}

// printProgress prints "ended on 11 of 12 hosts, 3 sessions, 0.4 s", and what is known of each host that is missing.
func printProgress(c *cli.Connection, p endProgress, took time.Duration) {
	end, sessions := p.End, 0
	for _, e := range end.EndedOn {
		sessions += e.Sessions
	}
	c.Term.Info("ended on %d of %s, %s, %.1f s%s", end.Confirmed, cli.Count(end.Hosts, "host"),
		cli.Count(sessions, "session"), took.Seconds(), p.note)
	if p.isDisputed {
		c.Term.Warn("the broker reports that no session is left, but shows no signed report from %s; tell an operator",
			requestview.UnconfirmedNames(*end))
		return
	}
	for _, host := range end.Unconfirmed[:min(len(end.Unconfirmed), api.MaxListedHosts)] {
		c.Term.Info("%s has not reported the end yet: %s", host.Host, whyUnconfirmed(host, c.Clock()))
	}
	if more := len(end.Unconfirmed) - api.MaxListedHosts; more > 0 {
		c.Term.Info("no report yet from %s", cli.Count(more, "more host"))
	}
	switch end.State {
	case api.EndExpired:
		c.Term.Info("the grant's window is over, so its sessions have ended there too")
	case api.EndUnconfirmed:
		c.Term.Info("a disconnected host stops accepting new sessions after the role's offline limit, and ends running " +
			"sessions when it reconnects or the grant expires")
	}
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
	return "it is no longer enrolled"
}

// warnOfUnconfirmed warns of the grants that concern the user and whose end some host has not confirmed.
func warnOfUnconfirmed(ctx context.Context, c *cli.Connection) {
	for _, warning := range requestview.UnconfirmedWarnings(ctx, c) {
		c.Term.Warn("%s", warning)
	}
}
