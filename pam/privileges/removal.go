package privileges

import (
	"context"
	"slices"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/pam/system"
)

// HowToRemove returns advice on how to remove a privilege that exists without a grant, on a host that enforces grants.
//
// It returns "" if the privilege has no effect while the host enforces, or if host.yaml allows it on purpose. It also
// returns "" if p is only a way to log in, such as a key, and a separate entry lists what makes that account
// privileged.
func (m Machine) HowToRemove(ctx context.Context, p hostprivileges.Privilege) string {
	accounts, _ := m.readAccounts() // ignore read errors, because the scan that found p already reported them
	groups, _ := m.readGroups()
	account, isLocal := system.Passwd(accounts).Find(p.Subject)
	subject := text.ShellWord(p.Subject)

	switch p.Kind {
	case hostprivileges.KindGroup:
		if slices.Contains(sudoGroups, p.Group()) {
			return ""
		}
		if isLocal && slices.ContainsFunc(groups, func(g unixGroup) bool { return g.Name == p.Group() && g.GID == account.GID }) {
			return "usermod -g users " + subject
		}
		return "gpasswd -d " + subject + " " + p.Group()
	case hostprivileges.KindPolkitRule:
		return "rm " + subject
	case hostprivileges.KindCloudAgent:
		for _, agent := range m.CloudAgents(ctx) {
			if agent.Name == p.Subject {
				return agent.Finding(nil).Next
			}
		}
	case hostprivileges.KindKey, hostprivileges.KindPassword, hostprivileges.KindCA, hostprivileges.KindLogin:
		if isLocal && account.UID == 0 && !slices.Contains(m.GrantOnly, "root") {
			return "give this host a role with accounts: [root]; after that, only a grant or an exempt key logs in as root over ssh"
		}
	}
	return ""
}
