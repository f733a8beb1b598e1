package policy

import (
	"slices"

	"pim-ssh/broker/statement"
)

func (c *checker) checkRole(name statement.RoleName, role Role) {
	path := at("roles", string(name))
	if _, err := statement.ParseRoleName(string(name)); err != nil {
		c.report(path, "%v", err)
	}
	if !role.HasLogins() && len(role.Sudo) == 0 && len(role.Groups) == 0 && role.Admin == "" {
		c.report(path, "grants nothing: add accounts, sudo or groups")
	}
	for _, f := range roleFields {
		path := below(path, f.key)
		c.checkVersion(path, f.version(role))
		if f.check != nil {
			f.check(c, path, role)
		}
	}
}

// roleAt returns the role name in a path of the form roles.NAME.FIELD.
func roleAt(path []string) statement.RoleName { return statement.RoleName(path[1]) }

// beside returns the path of another field of the same role.
func beside(path []string, key string) []string { return below(path[:2], key) }

func (c *checker) checkRoleHosts(path []string, role Role) {
	if role.Admin == "" {
		c.checkSelector(path, role.Hosts)
	}
}

// checkGivenAccounts validates the Unix accounts to which a role gives access. Reserved system accounts are refused,
// except for root.
func (c *checker) checkGivenAccounts(path []string, accounts []statement.Account) {
	c.checkSet(path, accounts)
	for _, account := range accounts {
		c.checkAccountName(below(path, string(account)), account)
		if why, isReserved := reserved[account.Folded()]; isReserved && account != "root" {
			c.report(below(path, string(account)), "%s is %s, so a role cannot grant it", account, why)
		}
	}
}

func (c *checker) checkSudo(path []string, role Role) {
	runAs := make([]statement.Account, len(role.Sudo))
	for i, rule := range role.Sudo {
		runAs[i] = rule.As
		commands := below(path, string(rule.As), "commands")
		if len(rule.Commands) == 0 {
			c.report(commands, "is empty: write ALL, or list exact commands")
		}
		if slices.Contains(rule.Commands, All) && len(rule.Commands) > 1 {
			c.report(commands, "ALL already covers the other commands: remove them")
		}

		c.checkSet(commands, rule.Commands)
		for _, command := range rule.Commands {
			if _, err := ParseCommand(string(command)); err != nil {
				c.report(below(commands, string(command)), "%v", err)
			}
		}
	}
	c.checkGivenAccounts(path, runAs)
}

func (c *checker) checkOffline(path []string, role Role) {
	if role.Admin != "" {
		return
	}
	offline := role.Offline
	switch offline.Mode {
	case OfflineStrict, OfflineWindow:
		if offline.Grace != 0 {
			c.report(path, "only grace takes a duration")
		}
	case OfflineGrace:
		if offline.Grace < 1 || offline.Grace > MaxWindow {
			c.report(path, "grace must be between 1s and 7d")
		}
	default:
		c.report(path, "must be strict, {grace: DURATION} or window")
	}
}

func (c *checker) checkOnFinding(path []string, role Role) {
	if role.OnFinding != OnFindingContinue && role.OnFinding != OnFindingWithhold {
		c.report(path, "must be withhold, or left out")
	}
}
