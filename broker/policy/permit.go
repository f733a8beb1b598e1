package policy

import "fmt"

// Permission is something that ssh may do besides opening a terminal. Certificates have it as the extension permit-NAME.
type Permission string

// The possible permissions.
const (
	AgentForwarding Permission = "agent-forwarding"
	PortForwarding  Permission = "port-forwarding" // of TCP ports and Unix sockets, in both directions
)

// ParsePermission parses one item of a role's "permit" list.
func ParsePermission(s string) (Permission, error) {
	if p := Permission(s); p == AgentForwarding || p == PortForwarding {
		return p, nil
	}
	return "", fmt.Errorf("invalid permit %.40q: must be %s or %s", s, PortForwarding, AgentForwarding)
}

func (c *checker) checkPermit(path []string, role Role) {
	if len(role.Permit) == 0 {
		return
	}
	if !role.HasLogins() {
		c.report(path, "has no effect, because the role has no accounts to log in to: remove it")
	}
	c.checkSet(path, role.Permit)
	for _, p := range role.Permit {
		if _, err := ParsePermission(string(p)); err != nil {
			c.report(below(path, string(p)), "%v", err)
		}
	}
}
