package hostverify

import (
	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// CheckHost returns an error if a grant never applies to a host, under the one revision that proved it. It applies the
// hosts' own rule to the first moment of the window, as if the policy did not expire and nobody had ended the grant.
func CheckHost(g broker.Grant, h broker.Host) error {
	g.Newest, g.Expires, g.Ended = g.From, g.Until, nil
	return g.LiveOn(h, g.From)
}

// Names reports whether a grant is meant for a host: it lists the host, or its labels and its role select the host.
// CheckHost says whether the host would honour it.
func Names(g broker.Grant, name statement.HostName, labels map[string]string) bool {
	return g.Names(name, labels) && (len(g.Hosts) > 0 || g.Reach.Selects(name, labels))
}
