package brokertest

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Custodians creates keys for the custodians c1, c2 and c3, and returns a break-glass section that requires two of
// them.
func (d *Deployment) Custodians(delay statement.Seconds) *policy.Breakglass {
	d.T.Helper()
	b := &policy.Breakglass{
		Needed:     2,
		Longest:    policy.BreakglassLongest,
		Delay:      delay,
		Custodians: map[policy.CustodianName]statement.Key{},
	}
	for _, name := range []statement.Person{"c1", "c2", "c3"} {
		d.Keys[name] = Key(d.T)
		b.Custodians[policy.CustodianName(name)] = d.keyOf(d.Keys[name])
	}
	return b
}
