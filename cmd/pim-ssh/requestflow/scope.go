package requestflow

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
)

const scopeHint = "write ROLE@HOST, ROLE@HOST,HOST, ROLE@LABEL=VALUE, or 'ROLE@*' for all hosts of the role"

// allHosts is the scope that names every host of a role. A word such as "all" could be the name of a host.
const allHosts = "*"

// RoleScope is the SCOPE in ROLE@SCOPE: host names, labels that a host must all have, or allHosts. It is empty if no
// scope was given.
type RoleScope struct {
	Names  []statement.HostName
	Labels map[string]string
	All    bool
}

func (s RoleScope) isEmpty() bool { return len(s.Names)+len(s.Labels) == 0 && !s.All }

// ParseScope reads ROLE[@SCOPE].
func ParseScope(text string) (statement.RoleName, RoleScope, error) {
	name, rest, scoped := strings.Cut(text, "@")
	role, err := statement.ParseRoleName(name)
	if err != nil {
		return "", RoleScope{}, cli.Usage("pim-ssh roles", "%v", err)
	}
	if !scoped || rest == allHosts {
		return role, RoleScope{All: scoped}, nil
	}
	parsed, err := ParseHostScope(rest)
	return role, parsed, err
}

// ParseHostScope parses a comma-separated list of either host names or LABEL=VALUE pairs.
func ParseHostScope(text string) (RoleScope, error) {
	var s RoleScope
	for part := range strings.SplitSeq(text, ",") {
		label, value, isLabel := strings.Cut(part, "=")
		if isLabel {
			if s.Labels == nil {
				s.Labels = map[string]string{}
			}
			if earlier, twice := s.Labels[label]; twice && earlier != value {
				return RoleScope{}, cli.Usage(scopeHint, "label %s is given twice with different values, so no host can match", label)
			}
			s.Labels[label] = value
			continue
		}

		name, err := statement.ParseHostName(part)
		if err != nil {
			return RoleScope{}, cli.Usage(scopeHint, "%v", err)
		}
		s.Names = append(s.Names, name)
	}

	if len(s.Names) > 0 && len(s.Labels) > 0 {
		return RoleScope{}, cli.Usage(scopeHint, "scope %q mixes hosts and labels", text)
	}
	if err := statement.CheckLabels(s.Labels); err != nil {
		return RoleScope{}, cli.Usage(scopeHint, "%v", err)
	}
	return s, nil
}

// filter returns a query that asks the brokers for the hosts that the scope selects. Callers put those hosts in the
// request or, if the scope turns out to be invalid, list some of them in the error.
func (s RoleScope) filter(role policy.Role) api.HostFilter {
	if len(s.Names) > 0 {
		return api.HostsNamed(s.Names...)
	}
	filter := api.HostFilter{Labels: s.Labels, Limit: statement.MaxHosts}
	if s.isEmpty() || (role.ByLabel && len(s.Labels) > 0) {
		filter.Limit = cli.FewHosts
	}
	return filter.Within(role.Hosts)
}

// Expand returns the sorted names of the role's hosts that the scope selects.
//
// The user may omit the scope only if the role has exactly one host, so that nobody requests all hosts by accident. If
// the brokers truncated the list in found, Expand fails instead of returning only some of the hosts.
func (s RoleScope) Expand(name statement.RoleName, role policy.Role, found client.FoundHosts) ([]statement.HostName, error) {
	reached := requestview.Reached(role, found.Hosts)
	total := len(reached) + found.Omitted
	switch {
	case len(s.Names) > 0:
		return s.byName(name, found.Hosts, reached)
	case !s.isEmpty() && (found.Omitted > 0 || total > statement.MaxHosts):
		return nil, cli.Usage("pim-ssh request "+string(name)+"@LABEL=VALUE", "this covers %d hosts of role %s, but one "+
			"request can name at most %d; only a role with by_label can cover more", total, name, statement.MaxHosts)
	case len(s.Labels) > 0:
		return s.byLabel(name, found.Hosts, reached)
	case len(reached) == 0:
		return nil, cli.Missing("ask an operator: pim-ssh host add NAME", "role %s does not cover any enrolled host", name)
	case s.All || total == 1:
		return reached, nil
	}
	return nil, cli.Usage(fmt.Sprintf("pim-ssh request %s@%s, or for all of them: %s", name, reached[0], requestForAll(name)),
		"role %s covers %d hosts; name the ones that you need: %s", name, total, requestview.SomeHosts(found))
}

func requestForAll(role statement.RoleName) string {
	return "pim-ssh request " + text.ShellLine(string(role)+"@"+allHosts)
}

func (s RoleScope) byName(role statement.RoleName, hosts map[statement.HostName]client.Host,
	reached []statement.HostName) ([]statement.HostName, error) {
	for _, name := range s.Names {
		if _, known := hosts[name]; !known {
			hint := "pim-ssh roles"
			if name == "all" || name == "any" {
				hint = requestForAll(role)
			}
			return nil, cli.WithCode("host-missing", cli.Missing(hint, "no such host: %s", name))
		}
		if !slices.Contains(reached, name) {
			return nil, cli.Missing("pim-ssh roles", "role %s does not cover host %s", role, name)
		}
	}
	return lists.SortedSet(s.Names), nil
}

// NoHostWithLabels is the format of an error message. Its argument is the role's name.
const NoHostWithLabels = "role %s does not cover any host with these labels"

func (s RoleScope) byLabel(role statement.RoleName, hosts map[statement.HostName]client.Host,
	reached []statement.HostName) ([]statement.HostName, error) {
	wanted := policy.Selector{Labels: s.Labels}
	chosen := lists.Keep(reached, func(name statement.HostName) bool { return wanted.Selects(name, hosts[name].Token.Labels) })
	if len(chosen) == 0 {
		return nil, cli.Missing("pim-ssh roles", NoHostWithLabels, role)
	}
	return chosen, nil
}
