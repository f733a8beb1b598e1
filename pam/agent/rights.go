package agent

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// right is one thing that a role gives: a command as an account, or the login to it, which has no command.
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

// isCoveredBy reports whether some rights include this one.
func (r right) isCoveredBy(has []right) bool {
	return slices.Contains(has, r) || r.command != "" && slices.Contains(has, right{r.as, policy.All})
}

// missing returns those of the rights in had that has does not cover.
func missing(had, has []right) []right {
	return slices.DeleteFunc(had, func(r right) bool { return r.isCoveredBy(has) })
}
