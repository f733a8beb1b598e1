// Package rolehint helps a user who requested an account, as in postgres@db1, where a role is expected. It names the
// roles that give the account, and the command to type instead.
//
// Its results are text for the user to read. It never requests a role for the user and makes no access decision.
package rolehint

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// ForAccount helps a user who typed an account name, such as postgres, where a role was expected. It returns an error
// that suggests the roles that give login or sudo access to that account on all the given hosts. If the user is
// eligible for some of those roles, only these are suggested. The result is nil if no role gives such access.
//
// Leave a host's Labels field nil if its labels are unknown.
func ForAccount(doc *policy.Document, person statement.Person, typed statement.RoleName,
	hosts ...broker.Host) *broker.Error {
	roles := slices.DeleteFunc(doc.RolesGiving(statement.Account(typed), policy.Selector{Any: true}),
		func(name statement.RoleName) bool { return !mayReachAll(doc.Roles[name].Hosts, hosts) })
	if len(roles) == 0 {
		return nil
	}

	eligible := lists.Keep(roles,
		func(name statement.RoleName) bool { return doc.Eligible(person, name) })
	if len(eligible) == 0 {
		return broker.Refusef(broker.Missing, "pim-ssh roles, or ask a steward to make you eligible",
			"%s is an account, not a role: %s access to it, but you are not eligible", typed, rolesGive(roles))
	}
	return broker.Refusef(broker.Missing, fmt.Sprintf(`pim-ssh request %s@%s --why "…"`, eligible[0], hostList(hosts)),
		"%s is an account, not a role: %s access to it", typed, rolesGive(eligible))
}

// mayReachAll reports whether the selector could match all the hosts. Unknown labels are assumed to match.
func mayReachAll(reach policy.Selector, hosts []broker.Host) bool {
	for _, host := range hosts {
		if host.Labels == nil {
			host.Labels = reach.Labels
		}
		if !reach.Selects(host.Name, host.Labels) {
			return false
		}
	}
	return true
}

func rolesGive(roles []statement.RoleName) string {
	if len(roles) == 1 {
		return fmt.Sprintf("role %s gives", roles[0])
	}
	names := text.Strings(roles)
	last := len(names) - 1
	return fmt.Sprintf("roles %s and %s give", strings.Join(names[:last], ", "), names[last])
}

func hostList(hosts []broker.Host) string {
	if len(hosts) == 0 {
		return "HOST"
	}
	names := make([]string, len(hosts))
	for i, host := range hosts {
		names[i] = string(host.Name)
	}
	return strings.Join(names, ",")
}

// Run returns the command line that requests one command. It never repeats a command's text, which is not safe to paste.
func Run(account statement.Account, host statement.HostName, role statement.RoleName) string {
	return fmt.Sprintf(`pim-ssh run %s --role %s --why "…" -- COMMAND`, text.ShellWord(string(account)+"@"+string(host)), role)
}
