package policy

import (
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// UnixGroup is the name of a Unix group that a role's holder belongs to while the grant lasts. The name must match
// ^[a-z_][a-z0-9_-]{0,30}$.
type UnixGroup string

// maxUnixGroups is how many groups one role may give.
const maxUnixGroups = 32

// rootEquivalent lists Unix groups whose members can become root at any time, and says how. It covers the groups that
// distributions ship, and is not complete.
//
// Adding a group would make some valid policies invalid, so a new entry must apply only from a new format version on.
// Brokers of two releases must accept the same policies, and newer releases must still verify old audit logs.
var rootEquivalent = map[UnixGroup]string{
	"admin":       "sudo's default rules make its members root",
	"disk":        "its members can read and write every file on the host's disks",
	"docker":      "its members can start containers with root access to the host's files",
	"incus":       "its members can start containers that may mount the host's files",
	"incus-admin": "its members can start containers with root access to the host's files",
	"kmem":        "its members can read the kernel's memory",
	"libvirt":     "its members can start virtual machines with access to the host's disks",
	"lxd":         "its members can start containers with root access to the host's files",
	"root":        "its members may be able to write files that belong to the group root",
	"shadow":      "its members can read all password hashes, including root's",
	"sudo":        "sudo's default rules make its members root",
	"wheel":       "sudo's and su's default rules make its members root",
}

// RootEquivalent says how the members of a group can become root, or returns "" if no way is known.
func RootEquivalent(group UnixGroup) string { return rootEquivalent[group] }

// RootEquivalents returns the groups that are known to let their members become root, sorted.
func RootEquivalents() []UnixGroup { return slices.Sorted(maps.Keys(rootEquivalent)) }

// ParseUnixGroup reads the name of a host's group.
func ParseUnixGroup(s string) (UnixGroup, error) {
	if !statement.Account(s).IsPlain() {
		return "", fmt.Errorf("invalid group name %.40q: must be a lower-case letter or _, followed by at most 30 of "+
			"a-z 0-9 _ -", s)
	}
	return UnixGroup(s), nil
}

// UnmarshalText accepts only the names that ParseUnixGroup accepts.
func (g *UnixGroup) UnmarshalText(b []byte) error {
	parsed, err := ParseUnixGroup(string(b))
	if err == nil {
		*g = parsed
	}
	return err
}

func (c *checker) checkUnixGroups(path []string, role Role) {
	if len(role.Groups) > maxUnixGroups {
		c.report(path, "has %d groups, but the limit is %d", len(role.Groups), maxUnixGroups)
		return
	}
	c.checkSet(path, role.Groups)
	for _, group := range role.Groups {
		if _, err := ParseUnixGroup(string(group)); err != nil {
			c.report(below(path, string(group)), "%v", err)
		}
		if how := RootEquivalent(group); how != "" && !role.RootEquivalent {
			c.report(below(path, string(group)), "%s is equivalent to root: %s; set root_equivalent: true if that is intended", group, how)
		}
	}
}
