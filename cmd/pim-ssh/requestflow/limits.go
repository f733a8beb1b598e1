package requestflow

import (
	"context"
	"fmt"
	"slices"
	"unicode/utf8"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/client/rolehint"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// The checks in this file report early what a broker would refuse, so that users do not submit requests in vain.
// Brokers and hosts still check everything themselves.

// Commands warn the user if their eligibility for a role expires within eligibilityNotice.
const eligibilityNotice = 14 * statement.Day

// CheckEligible returns an error if a role does not exist, or the user is not eligible for it.
func CheckEligible(c *cli.Connection, role statement.RoleName) error {
	doc := c.Policy()
	if _, known := doc.Roles[role]; !known {
		return cli.WithCode("role-missing", cli.Missing("pim-ssh roles", "no such role: %s%s", role,
			cli.DidYouMean(string(role), cli.RoleNames(doc))))
	}
	if !doc.Eligible(c.Person(), role) {
		return cli.WithCode("not-eligible",
			cli.Missing(groupsHint(c, "pim-ssh roles", doc.Roles[role].AskerNames()), "you are not eligible for %s", role))
	}
	return nil
}

// CheckNotAnAccount catches a user who typed ACCOUNT@HOST, as for ssh, instead of ROLE@HOST. The error names the roles
// that give that account.
func CheckNotAnAccount(ctx context.Context, c *cli.Connection, name statement.RoleName, where RoleScope) error {
	if _, isRole := c.Policy().Roles[name]; isRole {
		return nil
	}
	enrolled, err := c.HostsNamed(ctx, where.Names...)
	if err == nil { // on error, continue without labels; the hint may then list more roles
		if err := CheckHostNames(ctx, c, where, enrolled); err != nil {
			return err
		}
	}

	var hosts []broker.Host
	for _, host := range where.Names {
		hosts = append(hosts, broker.Host{Name: host, Labels: enrolled[host].Token.Labels})
	}
	if refusal := rolehint.ForAccount(c.Policy(), c.Person(), name, hosts...); refusal != nil {
		return refusal
	}
	return nil
}

// CheckHostNames refuses a host that was removed, or whose name looks mistyped.
func CheckHostNames(ctx context.Context, c *cli.Connection, where RoleScope, enrolled map[statement.HostName]client.Host) error {
	for _, name := range where.Names {
		if _, is := enrolled[name]; is {
			continue
		}
		if err := c.CheckNotRemoved(string(name)); err != nil {
			return err
		}
		if suggestion := cli.DidYouMean(string(name), c.SimilarHosts(ctx, string(name))); suggestion != "" {
			return cli.WithCode("host-missing", cli.Missing("pim-ssh roles", "no such host: %s%s", name, suggestion))
		}
	}
	return nil
}

// CheckLimits refuses a request that exceeds a limit of its role, and names the limit.
func CheckLimits(c *cli.Connection, body Draft) error {
	role := c.Policy().Roles[body.Role]
	again := "pim-ssh request " + cli.RoleAndScope(body.Role, body.Hosts, body.Labels)
	if body.IsCommand() {
		again = "repeat the command with"
	}
	switch length := utf8.RuneCountInString(body.Reason); {
	case body.Duration > role.Longest:
		return cli.Usage("--for "+role.Longest.Text(), "%s allows at most %s; you requested %s", body.Role,
			role.Longest.Text(), body.Duration.Text())
	case length < role.ReasonLeast:
		return cli.Usage(again+" --why \"…\"", "%s requires a reason of at least %d characters; yours has %d", body.Role,
			role.ReasonLeast, length)
	case body.Ticket == "" && role.Ticket != "":
		return cli.Usage(again+" --why \"…\" --ticket T", "%s requires a ticket that matches %s", body.Role, role.Ticket)
	case !role.TicketFits(body.Ticket):
		return cli.Usage(again+" --why \"…\" --ticket T", "ticket %s does not match the pattern that %s requires: %s", body.Ticket,
			body.Role, role.Ticket)
	}
	return checkEligibleOnHosts(c, body)
}

// checkEligibleOnHosts fails unless the user is eligible for the role on every requested host. Eligibility can be
// limited to certain dates, so it is checked for the time at which the grant would start.
func checkEligibleOnHosts(c *cli.Connection, body Draft) error {
	from := body.EarliestStart()
	entries := c.Policy().EligibilityOf(c.Person(), body.Role)
	for _, name := range body.Hosts {
		covered := slices.ContainsFunc(entries, func(e policy.Eligibility) bool {
			return e.Covers(name, body.Enrolled.Hosts[name].Token.Labels, from)
		})
		if !covered {
			return cli.Missing("pim-ssh explain "+string(body.Role)+"@"+string(name),
				"you are not eligible for %s on %s at %s", body.Role, name, c.Instant(from))
		}
	}

	if end := EligibleUntil(c, body.Role); end != 0 && end < from.Add(body.Duration) {
		c.Term.Warn("the grant will end early, at %s, when your eligibility for %s expires", c.Time(end),
			body.Role)
	}
	return nil
}

// EligibleUntil returns when the user's last eligibility for a role expires, or zero if they are eligible permanently.
func EligibleUntil(c *cli.Connection, role statement.RoleName) statement.Time {
	return fsm.EligibleUntil(c.Policy(), c.Person(), role)
}

// WarnOfEligibilityEnd warns if the user's eligibility for any of the roles expires soon.
func WarnOfEligibilityEnd(c *cli.Connection, roles ...statement.RoleName) {
	now := c.Clock()
	for _, role := range roles {
		if end := EligibleUntil(c, role); end > now && end.Sub(now) <= eligibilityNotice {
			next := fmt.Sprintf("to renew it, run: pim-ssh access renew %s --until DATE --why …", role)
			if !c.SignsByListedKey() {
				next = "ask a steward to renew it"
			}
			c.Term.Warn("your eligibility for %s expires at %s; %s", role, c.Time(end), next)
		}
	}
}

// checkBudget refuses a request that exceeds the user's remaining time budget for the role, as reported by the brokers.
func checkBudget(ctx context.Context, c *cli.Connection, body Draft) error {
	if c.Policy().Roles[body.Role].Budget == (policy.Budget{}) {
		return nil
	}
	budget, err := BudgetOf(ctx, c, body.Role)
	if err != nil || budget == nil {
		return nil // the brokers enforce the budget anyway
	}

	left := max(0, budget.Time-budget.Used)
	if body.Duration <= left {
		return nil
	}

	hint := "pim-ssh explain " + string(body.Role)
	if left > 0 {
		hint = fmt.Sprintf("pim-ssh request %s --for %s --why \"…\"", cli.RoleAndScope(body.Role, body.Hosts, body.Labels),
			left.Text())
	}
	return cli.Denied(hint, "your budget for %s has %s left of %s per %s; you requested %s", body.Role, left.Text(),
		budget.Time.Text(), budget.Per.Text(), body.Duration.Text())
}

// BudgetOf returns the user's time budget for a role and how much is used, or nil if the role has no budget.
func BudgetOf(ctx context.Context, c *cli.Connection, role statement.RoleName) (*api.BudgetView, error) {
	views, err := c.Read(ctx, (*api.Client).RolesWithoutHosts)
	for _, view := range views {
		if view.Role == role {
			return view.Budget, err
		}
	}
	return nil, err
}

// EligibleHosts returns the enrolled hosts on which the user may request a role, now or from a later date, sorted.
func EligibleHosts(c *cli.Connection, role statement.RoleName, hosts map[statement.HostName]client.Host) []statement.HostName {
	entries := c.Policy().EligibilityOf(c.Person(), role)
	now := c.Clock()
	return slices.DeleteFunc(requestview.Reached(c.Policy().Roles[role], hosts), func(name statement.HostName) bool {
		return !slices.ContainsFunc(entries, func(e policy.Eligibility) bool {
			return e.Covers(name, hosts[name].Token.Labels, max(now, e.From))
		})
	})
}
