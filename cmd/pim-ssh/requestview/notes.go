package requestview

import (
	"strings"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Notes returns what an approver should see at a glance about a request, in every inbox; its card has the rest. span
// formats the time until a later start.
func Notes(r client.Request, now statement.Time, span func(statement.Seconds) string) []string {
	notes := cli.NonEmpty(ProvidersWordText(r.SignedIn))
	if r.Extends != "" {
		notes = append(notes, "extension")
	}
	if r.At > now {
		notes = append(notes, "starts in "+span(r.At.Sub(now)))
	}
	var risks []string
	if r.View.First {
		risks = append(risks, "first request for this role")
	}
	if r.View.Unusual {
		risks = append(risks, "unusual hour")
	}
	if len(risks) > 0 {
		notes = append(notes, strings.Join(risks, ", ")+cli.Unverified)
	}
	return notes
}
