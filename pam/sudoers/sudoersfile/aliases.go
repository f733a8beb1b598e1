package sudoersfile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/pam/sudoers"
)

// listKind says whether a sudoers list holds users, hosts, target accounts or commands. Its value is also the key under
// which a sudoers.Item names an alias, as in {"useralias": "ADMINS"}.
type listKind string

const (
	users    listKind = "useralias"
	hosts    listKind = "hostalias"
	targets  listKind = "runasalias"
	commands listKind = "cmndalias"
)

type alias struct {
	kind listKind
	name string
}

// expandAliases runs when all files are read, because an alias may be used before its definition.
func (r *reader) expandAliases() {
	for i, d := range r.Defaults {
		r.Defaults[i].Binding = r.expand(d.Binding, scopes[r.Scopes[i]], nil)
	}
	for i, s := range r.Specs {
		r.Specs[i].Users = r.expand(s.Users, users, nil)
		r.Specs[i].Hosts = r.expand(s.Hosts, hosts, nil)
		for j, c := range s.Commands {
			s.Commands[j] = sudoers.SpecCommands{Users: r.expand(c.Users, targets, nil),
				Groups: asGroups(r.expand(c.Groups, targets, nil)), Options: c.Options, Commands: r.expand(c.Commands, commands, nil)}
		}
	}
	if r.items > maxItems {
		r.Sudoers = Sudoers{}
		r.failed = append(r.failed, fmt.Errorf("sudoers has more than %d names and commands", maxItems))
	}
}

// expand replaces aliases by their members. As in sudo, an undefined or recursive alias is treated as a plain name, or
// ignored in a list of commands.
func (r *reader) expand(list []sudoers.Item, kind listKind, within []string) []sudoers.Item {
	var all []sudoers.Item
	for _, item := range list {
		r.items++
		if r.items > maxItems {
			return nil
		}

		name, isAlias := item[string(kind)].(string)
		members, defined := r.aliases[alias{kind, name}]
		switch {
		case !isAlias:
			all = append(all, item)
			continue
		case defined && !slices.Contains(within, name):
			members = r.expand(members, kind, append(slices.Clip(within), name))
		case kind == commands:
			continue
		default:
			members = []sudoers.Item{{plainName(kind): name}}
		}

		for _, member := range members {
			if item["negated"] != nil {
				member = negated(member)
			}
			all = append(all, member)
		}
	}
	return all
}

// asGroups relabels the user names and uids in a list as group names and gids. The members of a Runas_Alias are parsed
// as users, but they mean groups if the alias is used after the colon in (users:groups).
func asGroups(list []sudoers.Item) []sudoers.Item {
	for i, item := range list {
		list[i] = sudoers.Item{}
		for kind, value := range item {
			list[i][cmp.Or(map[string]string{"username": "usergroup", "userid": "usergid"}[kind], kind)] = value
		}
	}
	return list
}

func plainName(kind listKind) string {
	if kind == hosts {
		return "hostname"
	}
	return "username"
}

func negated(item sudoers.Item) sudoers.Item {
	other := maps.Clone(item)
	other["negated"] = true
	if item["negated"] != nil {
		delete(other, "negated")
	}
	return other
}
