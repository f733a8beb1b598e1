package invitation

import (
	"cmp"
	"context"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// limits holds the values of --host and --until, which apply to the roles that user add names. A zero field keeps the
// limit that the user already has.
type limits struct {
	Hosts *policy.Selector `json:"hosts,omitzero"`
	Until statement.Time   `json:"until,omitzero"`
}

// checkLimits refuses limits that would not cover all that the command gives, or that have already ended. It warns of
// hosts that the roles do not reach, which is not an error because they may be enrolled later.
func (ch change) checkLimits(ctx context.Context, c *cli.Connection) error {
	if ch.limits == (limits{}) {
		for _, role := range ch.roles {
			had := c.Policy().EligibilityOf(ch.user, role)
			if len(had) > 0 && !slices.Contains(c.Policy().EligiblePeople(role, c.Clock()), ch.user) {
				return cli.Usage("add --until DATE; to remove the limit, run: pim-ssh policy edit",
					"the role %s has ended for %s", role, had[0])
			}
		}
		return nil
	}
	if len(ch.roles) == 0 || len(ch.groups) > 0 || ch.like != "" || ch.steward {
		return cli.Usage("give --role, without --group, --admin or --steward", "--host and --until limit only roles")
	}
	if ch.limits.Hosts == nil {
		return nil
	}

	for _, name := range ch.roles {
		role, exists := c.Policy().Roles[name]
		found, err := c.FindHosts(ctx, api.HostsNamed(ch.limits.Hosts.Names...).Within(role.Hosts))
		for _, host := range ch.limits.Hosts.Names {
			if _, isFound := found.Hosts[host]; exists && err == nil && !isFound {
				c.Term.Warn("warning: %s is not an enrolled host of the role %s%s", host, name,
					cli.DidYouMean(string(host), c.SavedHostNames("")))
			}
		}
	}
	return nil
}

// apply replaces the user's own entry in a role's eligible list with one that has these limits.
func (l limits) apply(e *policyfile.Editor, doc *policy.Document, user statement.Person, name statement.RoleName) error {
	who := policy.Name(user)
	entries := doc.EligibilityOf(user, name)
	old := append(entries, policy.Eligibility{Who: who})[0]
	isInGroup := old.Who != who || slices.Contains(doc.Members(lists.Without(doc.Roles[name].Eligible, who)), user)
	if isInGroup || len(entries) > 1 || len(doc.ActiveEligibilityOf(user, name)) > 0 {
		return cli.Invalid("pim-ssh policy edit", "%s also has the role %s through a group or another entry, which "+
			"--host and --until would not limit", user, name)
	}

	next := old
	next.Hosts = cmp.Or(l.Hosts, old.Hosts)
	next.Until = cmp.Or(l.Until, old.Until)
	if next.String() != old.String() {
		e.SetEligibility(name, next)
	}
	return nil
}
