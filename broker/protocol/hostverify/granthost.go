package hostverify

import (
	"pim-ssh/broker"
)

// CheckHost returns an error if a host would have refused the grant even at the start of its window. It runs the hosts'
// own check (Grant.LiveOn), but ignores the policy's expiry and any early end of the grant. It considers only the
// policy revision under which g was computed.
func CheckHost(g broker.Grant, h broker.Host) error {
	g.Newest = g.From
	g.Expires = g.Until
	g.Ended = nil
	return g.LiveOn(h, g.From)
}
