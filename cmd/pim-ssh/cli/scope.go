package cli

import (
	"strings"

	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Scope returns where a request or grant applies: its hosts, or its labels if it names no hosts.
func Scope(hosts []statement.HostName, labels map[string]string) string {
	return List(summary.Where(hosts, labels))
}

// RoleAndScope formats a role and its hosts as the argument of `pim-ssh request`, such as "dba@db1". An admin role
// applies to no hosts, so it has no "@" part.
func RoleAndScope(role statement.RoleName, hosts []statement.HostName, labels map[string]string) string {
	return strings.TrimSuffix(string(role)+"@"+List(summary.Scope(hosts, labels)), "@")
}

// ShortScope is like Scope, but short enough for use in a sentence. It names the first few hosts, and counts the
// others.
func ShortScope(hosts []statement.HostName, labels map[string]string) string {
	return summary.Some(summary.Where(hosts, labels), ", ")
}
