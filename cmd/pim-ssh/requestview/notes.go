package requestview

import (
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Notes returns the short remarks that inboxes show next to a request, such as "extension". The span function formats
// the durations in them.
func Notes(r client.Request, now statement.Time, span func(statement.Seconds) string) []string {
	notes := cli.NonEmpty(ProviderOnlyText(r.SignedIn))
	if r.Extends != "" {
		notes = append(notes, "extension")
	}
	switch {
	case r.At == 0 || r.State(now) != api.Pending:
	case r.At > r.Expires:
		notes = append(notes, "decide within "+span(r.Expires.Sub(now)), "starts in "+span(r.At.Sub(now)))
	case r.At > now:
		notes = append(notes, "starts in "+span(r.At.Sub(now)))
	default:
		notes = append(notes, "requested start has passed")
	}

	var risks []string
	if r.View.First {
		risks = append(risks, "new to this role")
	}
	if r.View.Unusual {
		risks = append(risks, "unusual hour")
	}
	if len(risks) > 0 {
		notes = append(notes, strings.Join(risks, ", ")+cli.Unverified)
	}
	return notes
}

// A request for at least manyHosts hosts is marked as unusual.
const manyHosts = 10

// scopeNotes returns warnings for a request that covers many hosts, or that was granted without approval.
func scopeNotes(r client.Request) (notes []string) {
	hosts := r.Hosts
	if r.Grant != nil {
		hosts = r.Grant.Hosts
	}
	if len(hosts) == 0 && len(r.Labels) > 0 {
		notes = append(notes, "no limit on the number of hosts")
	} else if len(hosts) >= manyHosts {
		notes = append(notes, text.Count(len(hosts), "host")+" at once")
	}
	if r.Grant != nil && r.Grant.IsUnapproved(r.Under) {
		notes = append(notes, "granted without approval")
	}
	return notes
}
