package doctor

import (
	"context"
	"slices"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/sudoers"
)

// IneffectiveRules lists the existing sudo rules, other than root's, that have no effect while this host enforces. It
// returns none in observe mode, or if the rules cannot be read.
func IneffectiveRules(ctx context.Context, sudo configfiles.Sudo) []string {
	if !enforce.Enforcing() {
		return nil
	}
	// If sudo's features cannot be detected, allSudoers just assumes that the cvtsudoers tool exists.
	tools, _ := enforce.SudoTools(sudo).Probe(ctx)
	all, err := allSudoers(ctx, tools)
	if err != nil {
		return nil
	}
	return ineffectiveRules(all.Specs)
}

func ineffectiveRules(rules []sudoers.Spec) []string {
	var found []string
	for i, rule := range slices.Backward(rules) {
		if !rule.DeniesAll() {
			continue
		}
		for _, before := range rules[:i] {
			who := sudoers.FormatItems(before.Users)
			if who != "root" && !slices.Contains(rule.Exceptions(), statement.Account(who)) && !before.DeniesAll() {
				found = append(found, "a sudo rule for "+who+": "+before.CommandNames())
			}
		}
		break
	}
	return found
}
