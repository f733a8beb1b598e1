package requestflow

import (
	"context"
	"maps"
	"slices"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// This file builds unsigned requests. It prints nothing, and asks nothing.

// A Draft is an unsigned request. Submit adds the grant's key.
type Draft struct {
	statement.Request
	Enrolled client.FoundHosts // the hosts that the request may cover, for CheckLimits
	flags    RequestFlags
}

// NewDraft builds a draft from the flags.
func NewDraft(c *cli.Connection, flags RequestFlags, role statement.RoleName, hosts ...statement.HostName) (d Draft, err error) {
	if d.Request, err = c.NewRequest(role, hosts...); err != nil {
		return d, err
	}
	d.flags = flags
	d.Reason = flags.Reason
	d.Ticket = flags.Ticket
	if flags.Duration != "" {
		if d.Duration, err = cli.ParseDuration(flags.Duration); err != nil {
			return d, err
		}
	}
	d.At, err = c.ParseTime(flags.At, cli.Start)
	return d, err
}

// draftRole builds a draft for the hosts that a scope selects. If the scope is missing, the draft that comes with the error
// has the hosts to choose from.
func draftRole(ctx context.Context, c *cli.Connection, name statement.RoleName, where RoleScope, flags RequestFlags) (d Draft, _ error) {
	role := c.Policy().Roles[name]
	if role.Admin != "" {
		if !where.isEmpty() {
			return d, cli.Usage("pim-ssh request "+string(name)+` --why "…"`, "%s is an admin role, so it is requested without hosts", name)
		}
		return NewDraft(c, flags, name)
	}

	enrolled, err := c.FindHosts(ctx, where.filter(role))
	if err != nil {
		return d, err
	}
	if err := CheckHostNames(ctx, c, where, enrolled.Hosts); err != nil {
		return d, err
	}

	d, err = NewDraft(c, flags, name)
	d.Enrolled = enrolled
	switch {
	case err != nil:
	case role.ByLabel && len(where.Labels) > 0:
		d.Labels = where.Labels
	default:
		d.Hosts, err = where.Expand(name, role, enrolled)
	}
	return d, err
}

// RefreshTimestamps updates a draft's timestamps to the current time. Call it after waiting for the user, because brokers refuse
// a statement that is too old.
func (d *Draft) RefreshTimestamps(c *cli.Connection) (err error) {
	asked := d.Created
	if d.Head, err = c.Head(statement.KindRequest, client.FilingLife); err != nil {
		return err
	}
	if d.Extends == "" {
		d.Expires = d.Expires.Add(d.Created.Sub(asked))
	}
	// If the scheduled start passed while we waited for the user, start now instead. If the user gave a start that was
	// already in the past, leave it unchanged, so that the request is refused.
	if d.At >= asked {
		d.At = max(d.At, d.Created)
	}
	return nil
}

// IsSame reports whether a request asks for the same as the draft. A different start, duration or reason makes it another
// request, because approvers have to see that.
func (d *Draft) IsSame(r client.Request) bool {
	return d.Role == r.Role && slices.Equal(d.Hosts, r.Hosts) && maps.Equal(d.Labels, r.Labels) && d.At == r.At &&
		d.Duration == r.Duration && d.Reason == r.Reason && d.Ticket == r.Ticket && d.Extends == r.Extends && d.Command == r.Command
}
