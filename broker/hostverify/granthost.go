package hostverify

import (
	"pim-ssh/broker"
)

// CheckHost returns an error if a grant never applies to a host, under the one revision that proved it. It applies the
// hosts' own rule to the first moment of the window, as if the policy did not expire and nobody had ended the grant.
func CheckHost(g broker.Grant, h broker.Host) error {
	g.Newest = g.From
	g.Expires = g.Until
	g.Ended = nil
	return g.LiveOn(h, g.From)
}
