package requestflow

import (
	"context"
	"errors"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// AccessFilter is the flags of access list. An empty field matches everything.
type AccessFilter struct {
	User statement.Person
	Role statement.RoleName
	Host statement.HostName
}

func (f AccessFilter) matches(user statement.Person, role statement.RoleName) bool {
	return (f.User == "" || f.User == user) && (f.Role == "" || f.Role == role)
}

// warnOfUnknown warns about unknown names in the filter, so that a typo does not look as if nobody had access. It is
// not an error, because a user, role or host that was just removed can still have sessions.
func (f AccessFilter) warnOfUnknown(c *cli.Connection, isEnrolled bool) {
	_, isUser := c.Policy().People[f.User]
	_, isMachine := c.Policy().Machines[f.User]
	if f.User != "" && !isUser && !isMachine && !f.User.FromDirectory() {
		c.Term.Warn("the policy has no user %s%s", f.User, c.DidYouMeanUser(string(f.User)))
	}
	if _, isRole := c.Policy().Roles[f.Role]; f.Role != "" && !isRole {
		c.Term.Warn("the policy has no role %s%s", f.Role, cli.DidYouMean(string(f.Role), cli.RoleNames(c.Policy())))
	}
	if f.Host != "" && !isEnrolled {
		c.Term.Warn("no host is enrolled as %s%s", f.Host, cli.DidYouMean(string(f.Host), c.SavedHostNames("")))
	}
}

// read returns the active and scheduled grants that match the filter. It also returns the matching grants that ended
// early, if some host has not confirmed the end.
func (f AccessFilter) read(ctx context.Context, c *cli.Connection) (open openGrants, ends []api.EarlyEnd, err error) {
	var enrolled map[statement.HostName]client.Host
	if f.Host != "" {
		if enrolled, err = c.HostsNamed(ctx, f.Host); err != nil {
			return open, nil, err
		}
	}
	host, isEnrolled := enrolled[f.Host]
	f.warnOfUnknown(c, isEnrolled)

	open, err = readOpenGrants(ctx, c, func(g api.GrantView) bool {
		return f.matches(g.Person, g.Role) && (f.Host == "" || c.CouldHonour(g, f.Host, host))
	})
	if err != nil {
		return open, nil, err
	}

	ends, err = requestview.ListUnconfirmed(ctx, c)
	return open, slices.DeleteFunc(ends, func(end api.EarlyEnd) bool {
		isCutShort := len(end.Unconfirmed) < end.Hosts-end.Confirmed
		mayBeOnHost := f.Host == "" || isCutShort ||
			slices.ContainsFunc(end.Unconfirmed, func(h api.UnconfirmedHost) bool { return h.Host == f.Host })
		return !mayBeOnHost || !f.matches(end.Person, end.Role)
	}), err
}

// ListAccess prints the active and scheduled grants that match f, for pim-ssh access list.
func ListAccess(ctx context.Context, c *cli.Connection, f AccessFilter) error {
	open, ends, err := f.read(ctx, c)
	if err != nil {
		return err
	}
	if !c.SeesEverything() {
		c.Term.Warn("you can see only your own grants, and those of the roles that you approve")
	}

	if c.JSON() {
		err = errors.Join(open.printJSON(c), printUnconfirmedJSON(ctx, c, reader.NewReports(c.Client), ends, nil))
	} else {
		open.printTable(c)
	}

	c.Term.WarnEach(requestview.UnconfirmedWarnings(c, ends, nil))
	hostview.WarnOfBreakglass(c, hostview.BreakglassOrWarn(ctx, c))
	if err == nil && open.skipped > 0 {
		return cli.Invalid("pim-ssh audit verify", "the list is incomplete: %s failed verification", text.Count(open.skipped, "grant"))
	}
	return err
}

func (open openGrants) printJSON(c *cli.Connection) (err error) {
	for _, r := range open.verified {
		err = errors.Join(err, c.Term.JSON(newGrantJSON(r, c.Clock())))
	}
	for _, u := range open.unverified {
		err = errors.Join(err, c.Term.JSON(newUnverifiedJSON(u)))
	}
	return err
}

func (open openGrants) printTable(c *cli.Connection) {
	table := term.Table{Header: []string{"ID", "USER", "ROLE", "HOSTS", "STATE", "UNTIL", "WHY"}}
	for _, r := range slices.Backward(open.verified) {
		table.Rows = append(table.Rows, slices.Insert(statusRow(c, r), 1, term.Cell{Text: string(r.Person)}))
	}
	for _, u := range open.unverified {
		r := u.Claimed
		table.Rows = append(table.Rows, []term.Cell{{Text: cli.ShortID(u.Stem.Grant())}, {Text: string(r.Person)}, {Text: string(r.Role)},
			{Text: cli.Scope(r.Hosts, r.Labels)}, {Text: "unverified"}, c.TimeCell(u.View.Until, u.View.Until.String()), {Text: r.Reason}})
	}

	if len(table.Rows) == 0 {
		c.Term.Info("found no active or scheduled grants")
		return
	}
	c.Term.PrintTable(table)
}
