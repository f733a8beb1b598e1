package alertview

import (
	"context"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/client"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// NextStep returns the command to run to investigate an alert. `pim-ssh show` finds a request only until an hour after
// it ends. So if the alert is older than an hour and the user is an auditor, NextStep suggests `pim-ssh audit show`
// instead.
func NextStep(c *cli.Connection, a alert.Alert) string {
	if c.Policy().Auditor(c.Person()) && c.Clock().Sub(a.At).Std() > time.Hour {
		return strings.Replace(a.Next, "pim-ssh show ", "pim-ssh audit show ", 1)
	}
	return a.Next
}

// Acknowledge signs and submits an acknowledgement of the alerts, and returns the IDs that the brokers accepted. Alerts
// about the current user go into a separate message, because closing them requires the message's Own field to be set.
func Acknowledge(ctx context.Context, c *cli.Connection, alerts []alert.Alert, why string) (done []statement.AlertID, _ error) {
	for _, own := range []bool{false, true} {
		var ids []statement.AlertID
		for _, a := range alerts {
			if a.Involves(c.Person()) == own {
				ids = append(ids, a.ID)
			}
		}
		slices.SortFunc(ids, statement.AlertID.Compare)

		for some := range slices.Chunk(ids, statement.MaxListed) {
			head, err := c.Head(statement.KindAcknowledgement, client.FilingLife)
			if err != nil {
				return nil, err
			}
			_, err = c.Submit(ctx, statement.Acknowledgement{Head: head, Alerts: some, Own: own, Reason: why})
			if err != nil {
				return nil, err
			}
			done = append(done, some...)
		}
	}
	return done, nil
}

// CannotAcknowledgeText returns a message that names the alerts that the user cannot acknowledge.
func CannotAcknowledgeText(own []statement.AlertID) string {
	var ids []string
	for _, id := range own {
		ids = append(ids, id.String())
	}
	if len(ids) == 1 {
		return ids[0] + " is about you"
	}
	return strings.Join(ids, ", ") + " are about you"
}
