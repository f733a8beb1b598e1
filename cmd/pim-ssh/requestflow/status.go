package requestflow

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/openssh"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// AwaitID waits for the decision on a request. It returns nil only if there is a grant that has not ended.
func AwaitID(ctx context.Context, c *cli.Connection, id string, flags RequestFlags) error {
	r, err := c.Find(ctx, id)
	if err != nil {
		return err
	}
	timeout, err := flags.remainingWait(c, r)
	if err != nil {
		return err
	}
	if r, err = AwaitDecision(ctx, c, r, timeout); err != nil || requestview.IsOpen(r, c.Clock()) {
		return err
	}
	return broker.Refusef(broker.Expired, "pim-ssh show "+id, "%s was granted, but has ended", id)
}

// ListStatus lists the user's own requests and grants.
func ListStatus(ctx context.Context, c *cli.Connection, all bool) error {
	own, skipped, err := OwnRecent(ctx, c)
	if err != nil {
		return err
	}

	now := c.Clock()
	for _, r := range own {
		CollectIfReady(ctx, c, r)
	}

	shown := own
	if !all {
		shown = own.Open(now)
	}

	grants := own.openGrants(now)
	var granted []statement.HostName
	for _, r := range grants {
		granted = append(granted, r.Grant.Hosts...)
	}
	if enrolled, err := c.HostsNamed(ctx, granted...); err == nil {
		for _, r := range grants {
			openssh.WarnOfUnusableHosts(c, *r.Grant, enrolled)
		}
	}
	if err := errors.Join(c.Grants.RemoveEnded(ctx), c.Grants.LinkLogins()); err != nil {
		c.Term.Warn("cannot update the key files ACCOUNT@HOST: %s", err)
	}

	reports := reader.NewReports(c.Client)
	ends, unlisted := unconfirmedEnds(ctx, c, reports, own)
	defer func() {
		c.Term.WarnEach(requestview.UnconfirmedWarnings(c, ends, unlisted))
	}()

	entered := hostview.BreakglassOrWarn(ctx, c)
	if c.JSON() {
		if err := printStatusJSON(ctx, c, reports, shown, entered); err != nil {
			return err
		}
		return printUnconfirmedJSON(ctx, c, reports, ends, shown)
	}

	defer hostview.WarnOfBreakglass(c, entered)
	if !all {
		printLastEnd(c, own)
	}
	if len(shown) == 0 {
		if skipped == 0 {
			c.Term.Info("you have no open requests or grants; for past ones: pim-ssh status --history")
			c.Term.Info("to request access: pim-ssh request ROLE@HOST --for 1h --why …")
			if c.Oversees() {
				c.Term.Info("for everybody's grants: pim-ssh access list")
			}
		}
		return nil
	}

	rows := make([][]term.Cell, len(shown))
	for i, r := range shown {
		rows[i] = statusRow(c, r)
	}
	c.Term.PrintTable(term.Table{Header: []string{"ID", "ROLE", "HOSTS", "STATE", "UNTIL", "WHY"}, Rows: rows})
	for _, r := range grants {
		openssh.SuggestLogins(ctx, c, *r.Grant)
	}
	printStartsAndEnds(c, own.Open(now))
	return nil
}

// printLastEnd names the grant that expired or was revoked last, if that was in the last hour and the user has not
// requested it again. An editor's session has no terminal, so it got no warning.
func printLastEnd(c *cli.Connection, own Related) {
	now := c.Clock()
	ended := own.where(func(r client.Request) bool {
		status := requestview.StatusOf(r, now)
		return r.Grant != nil && (status == requestview.Expired || status == requestview.Revoked) &&
			!slices.ContainsFunc(own.Open(now), func(open client.Request) bool {
				return open.Role == r.Role && slices.Equal(open.Hosts, r.Hosts)
			})
	})
	if len(ended) == 0 {
		return
	}
	end := func(r client.Request) statement.Time {
		if r.Grant.Ended != nil {
			return r.Grant.Ended.At
		}
		return r.Grant.Until
	}
	r := slices.MaxFunc(ended, func(a, b client.Request) int { return cmp.Compare(end(a), end(b)) })
	c.Term.Info("%s (%s) ended %s: %s", CurrentID(r), cli.RoleAndScope(r.Role, r.Grant.Hosts, r.Labels), c.Time(end(r)),
		requestview.StatusOf(r, now))
}

// statusRow is one line of the list: the request, or its grant once there is one.
func statusRow(c *cli.Connection, r client.Request) []term.Cell {
	now := c.Clock()
	status := requestview.StatusOf(r, now)
	hosts := r.Hosts
	state := term.Cell{Text: string(r.State(now)), OnTerminal: status.Label(), Tone: status.Tone()}
	if r.Grant != nil {
		hosts = r.Grant.Hosts
		state.Text = string(r.Grant.Phase(now))
	}
	return []term.Cell{{Text: CurrentID(r)}, roleCell(r), {Text: cli.Scope(hosts, r.Labels)}, state, untilCell(c, r),
		{Text: listedReason(r)}}
}

// listedReason is the column WHY. It leaves out a command's text, because a part of a command can mislead.
func listedReason(r client.Request) string {
	if r.IsCommand() {
		return requestview.Granted(r) + " (see show): " + r.Reason
	}
	return r.Reason
}

func roleCell(r client.Request) term.Cell {
	cell := term.Cell{Text: string(r.Role), Tone: requestview.RoleTone(requestview.RoleOf(r))}
	if r.IsCommand() { // a reason can imitate listedReason, but not this
		cell.OnTerminal = cell.Text + " (command)"
	}
	return cell
}

// untilCell returns the UNTIL column for a request or grant. On a terminal, it never shows time remaining for one that
// has ended.
func untilCell(c *cli.Connection, r client.Request) term.Cell {
	g := r.Grant
	state := r.State(c.Clock())
	switch {
	case g == nil && (state == api.Pending || (r.Expires <= c.Clock() && state == api.Expired)):
		return c.TimeCell(r.Expires, r.Expires.String())
	case g == nil:
		return term.Cell{Text: r.Expires.String(), OnTerminal: "-"}
	case g.Ended != nil:
		return c.TimeCell(min(g.Ended.At, c.Clock()), g.Until.String())
	case g.From > c.Clock():
		return term.Cell{Text: g.Until.String(), OnTerminal: c.Instant(g.Until)}
	}
	return c.UntilCell(r.Grant.Until, r.Grant.Until.String())
}

func printStatusJSON(ctx context.Context, c *cli.Connection, reports *reader.Reports, own []client.Request,
	entered []hostview.BreakglassSession) error {
	now := c.Clock()
	for _, r := range own {
		if err := c.Term.JSON(newRequestJSON(r, now)); err != nil {
			return err
		}
		if r.Grant == nil {
			continue
		}

		r = withEnd(ctx, c, r)
		grant := newGrantJSON(r, now)
		reported := reports.Of(r)
		grant.Revocation = newRevocationJSON(requestview.ConfirmationOf(ctx, c, r, reported))
		grant.EndedOn = endedOn(ctx, c, reported)
		if err := c.Term.JSON(grant); err != nil {
			return err
		}
	}

	for _, e := range entered {
		if err := c.Term.JSON(e.JSON()); err != nil {
			return err
		}
	}
	return nil
}
