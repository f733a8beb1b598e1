package sudoers

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// pam/doctor and pam/enforce use these methods to inspect a host's existing rules.

// UserNames lists the users of a rule, separated by commas, without prefixes such as % or #.
func (s Spec) UserNames() string {
	var names []string
	for _, user := range s.Users {
		for _, kind := range []string{"username", "usergroup", "netgroup", "useralias", "userid"} {
			if name, is := user[kind]; is {
				names = append(names, fmt.Sprint(name))
			}
		}
	}
	return strings.Join(names, ",")
}

// CommandNames lists the commands of a rule as sudoers does.
func (s Spec) CommandNames() string {
	var names []string
	for _, c := range s.Commands {
		for _, command := range c.Commands {
			names = append(names, command.String())
		}
	}
	return strings.Join(names, ", ")
}

// DeniesAll reports whether s is the rule `ALL, !#0 ALL=(ALL:ALL) !ALL`, which denies every command to every user
// except root. The user list may exclude more accounts by name; see Exceptions.
func (s Spec) DeniesAll() bool {
	if len(s.Users) != 2+len(s.Exceptions()) || s.Users[0]["username"] != "ALL" || s.Users[1]["userid"] != float64(0) ||
		s.Users[1]["negated"] != true ||
		len(s.Commands) != 1 {
		return false
	}
	c := s.Commands[0]
	return len(c.Commands) == 1 && c.Commands[0]["command"] == "ALL" && c.Commands[0]["negated"] == true &&
		len(c.Users) == 1 &&
		c.Users[0]["username"] == "ALL"
}

// Exceptions returns the accounts that a rule leaves out by name, as in !borg.
func (s Spec) Exceptions() []statement.Account {
	var accounts []statement.Account
	for _, user := range s.Users {
		if name, isName := user["username"].(string); isName && user["negated"] == true {
			accounts = append(accounts, statement.Account(name))
		}
	}
	return accounts
}

// Denies reports whether a rule denies a command.
func (s Spec) Denies() bool {
	return slices.ContainsFunc(s.Commands, func(c SpecCommands) bool {
		return slices.ContainsFunc(c.Commands, func(command Item) bool { return command["negated"] == true })
	})
}

// HasNotAfter reports whether every command of a rule has a NOTAFTER.
func (s Spec) HasNotAfter() bool {
	return !slices.ContainsFunc(s.Commands, func(c SpecCommands) bool {
		return !slices.ContainsFunc(c.Options, func(o Item) bool { return o["notafter"] != nil })
	})
}
