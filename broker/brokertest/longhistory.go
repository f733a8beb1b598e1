package brokertest

import (
	"fmt"
	"strings"

	"pim-ssh/broker/policy"
)

// GrowHistory adopts revisions until Chain.IsLong is true. It pads them with long sudo commands, which are quick to
// verify.
func (d *Deployment) GrowHistory() {
	d.T.Helper()
	doc := d.NextPolicy(func(doc *policy.Document) {
		rule := policy.SudoRule{As: "deploy"}
		for i := range 1000 {
			rule.Commands = append(rule.Commands, policy.Command(fmt.Sprint("/opt/", i, "/", strings.Repeat("x", 200))))
		}
		role := doc.Roles["db-admin"]
		role.Sudo = []policy.SudoRule{rule}
		role.Hosts = policy.Selector{Labels: map[string]string{"tier": "none"}}
		doc.Roles["padding"] = role
	})
	for !d.Chain.IsLong() {
		d.AdoptPolicy(d.SignPolicy(d.Chain.Next(doc, doc.Expires), "dave"))
	}
}
