package hostverify

import (
	"pim-ssh/broker"
)

// CheckHost returns an error if a grant never applies to a host under the revision that proved the grant. It runs the
// same check as hosts do, at the start of the window, ignoring the policy's expiry and any early end.
func CheckHost(g broker.Grant, h broker.Host) error {
	g.Newest = g.From
	g.Expires = g.Until
	g.Ended = nil
	return g.LiveOn(h, g.From)
}
