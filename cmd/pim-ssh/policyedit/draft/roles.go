package draft

import (
	"fmt"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/hostprivileges"
)

// role is a drafted role: privileges that the same users have on a set of hosts.
type role struct {
	name   string   // the name to give the role in the policy; several roles may still have the same name at this stage
	gives  []string // the YAML lines that describe the privileges
	people []string
	group  string // the Unix group through which the users have the privileges, if any
	root   bool   // the role gives full root access
	active bool   // the role is for a service, so it needs no approval
	source string
	hosts  []string
	own    bool // the role comes from sudo rules that name individual users
}

func (d *Draft) addRole(host string, r role) {
	r.people = lists.SortedSet(r.people)
	if len(r.people) == 0 {
		return
	}
	key := fmt.Sprint(r.name, r.gives, r.people)
	if d.roles[key] == nil {
		d.roles[key] = &r
	}
	d.roles[key].hosts = append(d.roles[key].hosts, host)
}

// addOwnRoles adds a separate copy of r for each of its users, named sudo-USER. The reason is that addRole merges roles
// from different hosts only if they have the same users. With one user per role, alice's identical rules on db1 and db2
// are merged, even if bob has those rules on db1 only.
func (d *Draft) addOwnRoles(host string, r role) {
	for _, person := range r.people {
		r.name = "sudo-" + person
		r.people = []string{person}
		r.own = true
		d.addRole(host, r)
	}
}

// mergeOwnRoles merges per-user roles that give the same privileges on the same hosts.
func (d *Draft) mergeOwnRoles() {
	first := map[string]*role{}
	for _, key := range lists.SortedKeys(d.roles) {
		r := d.roles[key]
		same := fmt.Sprint(r.gives, r.hosts)
		switch into := first[same]; {
		case !r.own:
		case into == nil:
			first[same] = r
		default:
			into.name = "sudo-" + into.people[0] + "-and-others"
			into.people = append(into.people, r.people...)
			if into.root {
				into.name = "sudo-root"
			}
			delete(d.roles, key)
		}
	}
}

// isPersonal reports whether an account is a user's own on any host. No role may give access to such an account.
func (d *Draft) isPersonal(account string) bool {
	return d.holders[account] != nil && !d.holders[account].service
}

// mapGroups adds a role for each Unix group, such as docker, whose members can become root without using sudo.
func (d *Draft) mapGroups(host hostprivileges.Host) {
	for _, group := range policy.RootEquivalents() {
		if group == "sudo" || group == "wheel" || group == "admin" {
			continue
		}
		r := role{name: "group-" + string(group), group: string(group), source: "/etc/group",
			gives: policyfile.RoleLines(policy.Role{Groups: []policy.UnixGroup{group}, RootEquivalent: true})}
		for _, a := range host.Accounts {
			if !slices.Contains(a.Groups, string(group)) {
				continue
			}
			if a.UID != 0 {
				d.note(host.Host, "%s stays in group %s, which is equivalent to root, until you remove it; once "+
					"grants work on that host, run: gpasswd -d %[1]s %[2]s",
					a.Name, group)
			}
			if d.isPersonal(a.Name) {
				r.people = append(r.people, string(d.holders[a.Name].name))
			}
		}
		d.addRole(host.Host, r)
	}
}

// listRest adds notes about the privileges that a policy cannot express.
func (d *Draft) listRest(host hostprivileges.Host) {
	for _, item := range host.Standing {
		if !item.BreakGlass && slices.Contains([]hostprivileges.Kind{hostprivileges.KindUID0, hostprivileges.KindPolkitRule,
			hostprivileges.KindCloudAgent,
			hostprivileges.KindCA, hostprivileges.KindLogin, hostprivileges.KindPassword, hostprivileges.KindSetuid, hostprivileges.KindCapability}, item.Kind) {
			d.note(host.Host, "%s: %s: %s", item.Kind, item.Subject, item.MarkedDetail())
		}
	}
	for _, why := range host.Unknown {
		d.note(host.Host, "could not be read: %s", why)
	}
}
