package agent

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// right is a single permission of a role: running a command as an account or, if command is empty, logging in to it.
type right struct {
	as      statement.Account
	command policy.Command
}

func commands(rules []policy.SudoRule) []right {
	var all []right
	for _, rule := range rules {
		for _, command := range rule.Commands {
			all = append(all, right{rule.As, command})
		}
	}
	return all
}

// runsAs reports whether this is a sudo rule that runs its command as an account.
func (r right) runsAs(account statement.Account) bool {
	return r.command != "" && policy.RunsAs(policy.SudoRule{As: r.as, Commands: []policy.Command{r.command}}, account)
}

// isCoveredBy reports whether any of the given rights includes r.
func (r right) isCoveredBy(has []right) bool {
	return slices.ContainsFunc(has, func(other right) bool {
		return other == r || (r.command != "" && other.command == policy.All && other.runsAs(r.as))
	})
}

// missing returns the rights in the first list that the second list does not cover.
func missing(had, has []right) []right {
	return slices.DeleteFunc(had, func(r right) bool { return r.isCoveredBy(has) })
}
