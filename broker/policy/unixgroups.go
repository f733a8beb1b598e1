package policy

import (
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// UnixGroup is a Unix group on hosts, which a role's holder is a member of during the window: ^[a-z_][a-z0-9_-]{0,30}$.
type UnixGroup string

// maxUnixGroups is how many groups one role may give.
const maxUnixGroups = 32

// rootEquivalent says how the members of a group can become root at any time. It has the groups that distributions ship
// and is not complete. A group added here must count only from a new version of documents on: brokers of two builds
// must accept the same policies, and newer builds judge old records again.
var rootEquivalent = map[UnixGroup]string{
	"admin":       "sudo's default rules make its members root",
	"disk":        "its members read and write every file of the host's disks",
	"docker":      "its members start containers that are root over the host's files",
	"incus":       "its members start containers, and may have the host's files in them",
	"incus-admin": "its members start containers that are root over the host's files",
	"kmem":        "its members read the kernel's memory",
	"libvirt":     "its members start machines that have the host's disks",
	"lxd":         "its members start containers that are root over the host's files",
	"root":        "files of the group root may be writable for it",
	"shadow":      "its members read everybody's password hashes, root's too",
	"sudo":        "sudo's default rules make its members root",
	"wheel":       "sudo's and su's default rules make its members root",
}

// RootEquivalent says how the members of a group become root, or "" for a group that is not known to let them.
func RootEquivalent(group UnixGroup) string { return rootEquivalent[group] }

// RootEquivalents returns the groups that are known to let their members become root, sorted.
func RootEquivalents() []UnixGroup { return slices.Sorted(maps.Keys(rootEquivalent)) }

// ParseUnixGroup reads the name of a host's group.
func ParseUnixGroup(s string) (UnixGroup, error) {
	if !statement.Account(s).IsPlain() {
		return "", fmt.Errorf("group %.40q: want a lower-case letter or _, then at most 30 of a-z 0-9 _ -", s)
	}
	return UnixGroup(s), nil
}

// UnmarshalText parses strictly, so that decoding is parsing.
func (g *UnixGroup) UnmarshalText(b []byte) error {
	parsed, err := ParseUnixGroup(string(b))
	if err == nil {
		*g = parsed
	}
	return err
}

// checkUnixGroups checks groups and root_equivalent, which need documents of version 3.
func (c *checker) checkUnixGroups(path []string, role Role) {
	if c.doc.V < 3 && role.givesUnixGroups() {
		c.report(path, "needs a document of version 3, not %d", c.doc.V)
	}
	at := below(path, "groups")
	if len(role.Groups) > maxUnixGroups {
		c.report(at, "are %d: at most %d", len(role.Groups), maxUnixGroups)
		return
	}
	checkSet(c, at, role.Groups)
	rooted := false
	for _, group := range role.Groups {
		if _, err := ParseUnixGroup(string(group)); err != nil {
			c.report(below(at, string(group)), "%v", err)
		}
		if how := RootEquivalent(group); how != "" {
			rooted = true
			if !role.RootEquivalent {
				c.report(below(at, string(group)), "%s equals root: %s; write root_equivalent: true if that is meant",
					group, how)
			}
		}
	}
	if role.RootEquivalent && !rooted {
		c.report(below(path, "root_equivalent"),
			"is for groups that equal root, and none of this role's does: leave it out")
	}
}

// givesUnixGroups reports whether the role uses a field of version 3.
func (r Role) givesUnixGroups() bool { return len(r.Groups) > 0 || r.RootEquivalent }

// sortedGroups leaves nil as it is, so that a document without groups has one encoding.
func sortedGroups(groups []UnixGroup) []UnixGroup {
	if groups == nil {
		return nil
	}
	return slices.Sorted(slices.Values(groups))
}
