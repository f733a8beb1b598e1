package fsm

import (
	"fmt"
	"net/netip"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
)

// checkConditions checks a message's source address against the role's networks, and then the role's hours.
func (t *transition) checkConditions(name statement.RoleName, role policy.Role) error {
	source, err := netip.ParseAddr(t.checks.Source)
	if len(role.Networks) > 0 && (err != nil || !inNetworks(source.Unmap(), role.Networks)) {
		return broker.Refuse(broker.Denied, "network-outside", name, role.Networks,
			fmt.Sprintf("%.50s", t.checks.Source))
	}
	return t.checkHours(name, role)
}

// checkHours refuses a message that arrived outside the role's allowed hours. It does not compute the local time
// itself: the Raft leader has done that, and put the result in the command.
func (t *transition) checkHours(name statement.RoleName, role policy.Role) error {
	if role.Hours != nil && !t.checks.Hours {
		return broker.Refuse(broker.Denied, "hours-outside", name, fmt.Sprintf("%.20s", t.checks.Local),
			role.Hours.Zone)
	}
	return nil
}

// checkHook enforces the answer of the role's hook. It must run last, because the hook is called only for messages that
// pass every other check.
func (t *transition) checkHook(name statement.RoleName, role policy.Role) error {
	if role.Hook == nil {
		return nil
	}
	switch hook := t.checks.Hook; {
	case hook == nil:
		return broker.Refuse(broker.Denied, "hook-unasked", name)
	case hook.Refused:
		return broker.Refuse(broker.Denied, "hook-refused", name, fmt.Sprintf("%.60s", hook.Evaluation),
			fmt.Sprintf("%.200s", hook.Why))
	default:
		return nil
	}
}

// checkHookDemand refuses a request or an approval if the hook demands more approvals than the role has approvers.
func (t *transition) checkHookDemand(checked broker.CheckedDossier) error {
	extra := t.checks.ExtraApprovals()
	if t.rules < feature.HookDemandCheck || extra == 0 || checked.CanHaveExtra(extra) {
		return nil
	}
	return broker.Refuse(broker.Denied, "hook-demand-unmet", checked.Request.Role, fmt.Sprintf("%.60s", t.checks.Hook.Evaluation),
		fmt.Sprintf("%.200s", t.checks.Hook.Why))
}

func inNetworks(source netip.Addr, networks []string) bool {
	for _, network := range networks {
		if prefix, err := netip.ParsePrefix(network); err == nil && prefix.Contains(source) {
			return true
		}
	}
	return false
}
