package requests

import (
	"context"
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/audit/reader"
	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// unconfirmedJSON describes an ended grant whose end some host has not confirmed. pim-ssh status prints it if the grant
// is not listed already. It has none of grantJSON's identifying fields, so that no script mistakes it for access.
type unconfirmedJSON struct {
	Grant      broker.GrantID  `json:"ended_grant"`
	Revocation *revocationJSON `json:"revocation"`
}

// unconfirmedEnds returns the grants that ended early and still lack a confirmation from some host. It takes the
// broker's list, and also checks the hosts' signed reports for the user's own latest grants. Grants that the broker
// omitted come first.
func unconfirmedEnds(ctx context.Context, c *cli.Connection, reports *reader.Reports, own []client.Request) ([]api.EarlyEnd, error) {
	listed, err := requestview.ListUnconfirmed(ctx, c)
	if errors.Is(err, reader.ErrEndsNotListed) { // not fatal: the user's own grants are still checked below
		err = nil
	}

	toCheck := slices.DeleteFunc(slices.Clone(own), func(r client.Request) bool {
		return r.Grant == nil || r.Grant.Ended == nil || c.Clock() >= r.Grant.Until ||
			slices.ContainsFunc(listed, func(end api.EarlyEnd) bool { return end.Grant == r.Grant.ID })
	})

	var omitted []api.EarlyEnd
	for _, r := range toCheck[:min(len(toCheck), requestview.MaxWarnings)] {
		if n := requestview.ConfirmationOf(ctx, c, r, reports.Of(r)); n.End != nil && !n.End.IsSettled() {
			omitted = append(omitted, n.End.EarlyEnd)
		}
	}
	return append(omitted, listed...), err
}

// printUnconfirmedJSON prints a line for each grant whose end is unconfirmed, unless the grant has already been
// printed.
func printUnconfirmedJSON(ctx context.Context, c *cli.Connection, reports *reader.Reports, ends []api.EarlyEnd,
	printed []client.Request) error {
	for _, end := range ends {
		if slices.ContainsFunc(printed, func(r client.Request) bool { return r.GrantID() == end.Grant }) {
			continue
		}

		out := unconfirmedJSON{end.Grant, &revocationJSON{State: endUnknown, Until: end.Until}}
		if r, err := c.Grant(ctx, string(end.Grant)); err == nil {
			if n := requestview.ConfirmationOf(ctx, c, r, reports.Of(r)); n.End != nil {
				out.Revocation = newRevocationJSON(n)
			}
		}
		if err := c.Term.JSON(out); err != nil {
			return err
		}
	}
	return nil
}
