package requestflow

import (
	"context"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// unconfirmedJSON describes a grant that ended early, but whose end some host has not confirmed. pim-ssh status prints
// it for grants that are not in its main list. The ID's field is named ended_grant, so that a script cannot mistake the
// line for an active grant.
type unconfirmedJSON struct {
	Grant      broker.GrantID  `json:"ended_grant"`
	Revocation *revocationJSON `json:"revocation"`
}

// unconfirmedEnds returns the grants that ended early, but whose end some host has not confirmed. The broker provides
// that list, but could leave grants out. So the user's own recent grants are also checked against the hosts' signed
// reports, and any that the broker left out are put first.
func unconfirmedEnds(ctx context.Context, c *cli.Connection, reports *reader.Reports, own []client.Request) ([]api.EarlyEnd, error) {
	listed, err := requestview.ListUnconfirmed(ctx, c)
	toCheck := lists.Drop(own, func(r client.Request) bool {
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

// printUnconfirmedJSON prints a JSON line for each grant whose early end some host has not confirmed. It skips the
// grants in the "printed" argument.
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
