package policy

import (
	"context"
	"reflect"

	"pim-ssh/cmd/pim-ssh/cli"
)

// watchGrants is called before a revision is published. The function that it returns says what has become of the grants.
func watchGrants(ctx context.Context, c *cli.Connection) (report func()) {
	before := c.Policy()
	grants, _ := c.UnverifiedGrants(ctx) // a revision must not depend on that
	return func() {
		if len(grants) == 0 || c.Policy().Revision == before.Revision {
			return
		}
		for _, g := range c.PrintEnded(ctx, grants) {
			hosts := c.Policy().Roles[g.Role].Hosts
			if !hosts.Any && !reflect.DeepEqual(before.Roles[g.Role].Hosts, hosts) {
				c.Term.Info("%s of %s lasts until %s on those of its hosts that %s covers, now or later; to end it: pim-ssh revoke %[1]s",
					cli.ShortID(g.ID), g.Person, c.Instant(g.Until), g.Role)
			}
		}
	}
}
