package requestview

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// Brokers work out which hosts have confirmed the early end of a grant. This file fetches that and puts it into words,
// for every command and page.

// ReadEarlyEnd returns how far the end of a grant has come, and nil if brokers know of no early end.
func ReadEarlyEnd(ctx context.Context, c *cli.Connection, id broker.GrantID) (*api.EarlyEnd, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	end, err := brokers.EarlyEnd(ctx, id)
	if broker.KindOf(err) == broker.Missing {
		return earlyEndFromOldBroker(ctx, c, brokers, id)
	}
	return end, err
}

// errOldBroker is why a grant by label has no state on a broker that does not list the hosts that pools have dropped.
var errOldBroker = errors.New("the broker is too old to list the hosts that were dropped from a pool; ask an operator " +
	"to upgrade it")

// earlyEndFromOldBroker makes do with what brokers up to 0.3.0 tell: the hosts that reported, and those enrolled now.
func earlyEndFromOldBroker(ctx context.Context, c *cli.Connection, brokers *api.Client,
	id broker.GrantID) (*api.EarlyEnd, error) {
	r, err := c.Grant(ctx, string(id))
	if err != nil || r.Grant.Ended == nil {
		return nil, err
	}
	g := r.Grant
	shown, err := brokers.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	names, enrolled := slices.Clone(g.Hosts), map[statement.HostName]api.UnconfirmedHost{}
	for _, h := range shown.Hosts {
		enrolled[h.Name] = api.UnconfirmedHost{Host: h.Name, Listing: string(fsm.HostEnrolled), LastSeen: h.LastSeen}
		if len(g.Hosts) == 0 && hostverify.Names(*g, h.Name, h.Labels) {
			names = append(names, h.Name)
		}
	}
	end := api.EarlyEnd{Grant: g.ID, Person: g.Person, Role: g.Role, Phase: g.Phase(c.Clock()), State: api.EndUnconfirmed,
		Until: g.Until, Hosts: len(names), EndedOn: r.GrantView.EndedOn}
	reported := map[statement.HostName]bool{}
	for _, e := range end.EndedOn {
		reported[e.Host] = true
	}
	for _, name := range names {
		switch host, listed := enrolled[name]; {
		case reported[name]:
			end.Confirmed++
		case listed:
			end.Unconfirmed = append(end.Unconfirmed, host)
		default:
			end.Unconfirmed = append(end.Unconfirmed, api.UnconfirmedHost{Host: name})
		}
	}
	switch {
	case len(end.Unconfirmed) == 0 && len(g.Hosts) == 0 && len(c.Policy().Pools) > 0:
		return nil, errOldBroker
	case len(end.Unconfirmed) == 0:
		end.State = api.EndConfirmed
	case c.Clock() >= end.Until:
		end.State = api.EndExpired
	}
	return &end, nil
}

// IsSettled reports whether no session of a grant can be left: every host has confirmed its end, or its window is over.
func IsSettled(end api.EarlyEnd) bool {
	return end.State == api.EndConfirmed || end.State == api.EndExpired
}

// UnconfirmedText is "revoked, not yet confirmed by db1; sessions there may run until 01:59".
func UnconfirmedText(c *cli.Connection, end api.EarlyEnd) string {
	how := string(end.Phase)
	if end.Phase == broker.PhaseLapsed {
		how = "shortened by the policy"
	}
	return fmt.Sprintf("%s, not yet confirmed by %s; sessions there may run until %s", how, UnconfirmedNames(end),
		c.Instant(end.Until))
}

// UnconfirmedNames is "db1, db2", or "db1, db2, db3, db4, db5 and 7 more".
func UnconfirmedNames(end api.EarlyEnd) string {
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
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), more)
	}
	return strings.Join(names, ", ")
}

// Confirmation is what the page or card of one grant says about its early end. The zero value says nothing.
type Confirmation struct {
	End     *api.EarlyEnd // nil if the grant has not ended early, or brokers could not tell
	Warning string        // set while sessions may still run, and if brokers could not tell
}

// ConfirmationOf asks the brokers about a grant that is over.
func ConfirmationOf(ctx context.Context, c *cli.Connection, r client.Request) Confirmation {
	if r.Grant == nil || IsOpen(r, c.Clock()) {
		return Confirmation{}
	}
	end, err := ReadEarlyEnd(ctx, c, r.GrantID())
	switch {
	case err == nil && end != nil && !IsSettled(*end):
		return Confirmation{end, UnconfirmedText(c, *end)}
	case err == nil && end != nil:
		return Confirmation{End: end}
	case r.Grant.Ended == nil || c.Clock() >= r.Grant.Until:
		return Confirmation{}
	case err == nil:
		err = ErrNoEarlyEnd
	}
	return Confirmation{Warning: fmt.Sprintf("cannot check which hosts have confirmed the end, so sessions may run until %s: %v",
		c.Instant(r.Grant.Until), cli.Cause(err))}
}

// ErrNoEarlyEnd is for a grant that has ended early, if ReadEarlyEnd returns nothing about it.
var ErrNoEarlyEnd = errors.New("the broker does not report that the grant has ended")

// AddTo puts the warning under the state of a request's card, or else says how the end was settled.
func (n Confirmation) AddTo(card term.Card) term.Card {
	field := term.Field{Label: "confirmed"}
	switch {
	case n.Warning != "":
		field = term.Field{Label: "warning", Lines: []string{n.Warning}, Tone: term.Danger}
	case n.End == nil:
		return card
	case n.End.State == api.EndExpired:
		field.Lines = []string{"not by " + UnconfirmedNames(*n.End) + ", but the window is over"}
	default:
		field.Lines = []string{fmt.Sprintf("by %d of %s%s", n.End.Confirmed, cli.Count(n.End.Hosts, "host"), cli.Unverified)}
	}
	card.Fields = slices.Insert(slices.Clone(card.Fields), 1, field)
	return card
}

// UnconfirmedEnds returns the grants that concern the user and whose end some host has not confirmed, newest first. It
// returns none from brokers up to 0.3.0, which cannot list them.
func UnconfirmedEnds(ctx context.Context, c *cli.Connection) ([]api.EarlyEnd, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	ends, err := brokers.UnconfirmedEnds(ctx)
	if err != nil && broker.KindOf(err) != broker.Missing {
		return nil, fmt.Errorf("cannot list the revocations that hosts have not confirmed: %w", err)
	}
	return ends, nil
}

// UnconfirmedWarnings is UnconfirmedEnds as sentences, with the error if there is one. One host that is down can leave
// hundreds of ends unconfirmed, so only the newest are described.
func UnconfirmedWarnings(ctx context.Context, c *cli.Connection) (warnings []string) {
	const shown = 20
	ends, err := UnconfirmedEnds(ctx, c)
	if err != nil {
		return []string{err.Error()}
	}
	for _, end := range ends[:min(shown, len(ends))] {
		warnings = append(warnings, fmt.Sprintf("%s (%s for %s): %s", cli.ShortID(end.Grant), end.Role, end.Person,
			UnconfirmedText(c, end)))
	}
	if more := len(ends) - shown; more > 0 {
		warnings = append(warnings, fmt.Sprintf("and %s; pim-ssh web lists them all", cli.Count(more, "more unconfirmed revocation")))
	}
	return warnings
}
