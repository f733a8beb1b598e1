package doctor

import (
	"slices"

	"pim-ssh/pam/agent"
	"pim-ssh/pam/finding"
)

// checkedByDoctor are the ids of the agent's findings that the doctor has checks of its own for.
var checkedByDoctor = []string{"brokers_unheard", "clock_skew", "disk_full", "granting_stopped", "machine_copied",
	"policy_expired", "version_sudo"}

// withAgentFindings adds what only the running agent knows, such as what brokers refused. The agent has just been asked
// for its status. If it knows why it hears no broker, that replaces the advice to check the network.
func withAgentFindings(p HostState, found []Finding) []Finding {
	own, err := agent.ReadOwnFindings(p.RunDir)
	if err != nil {
		return append(found, newFinding("unread", "agent", "what the agent found is not known: "+oneLine(err.Error()),
			"df /run; journalctl -u pim-hostd -p err"))
	}
	isUnheard := func(f Finding) bool { return f.ID == "brokers_unheard" }
	if slices.ContainsFunc(own, func(f Finding) bool {
		return f.Kind == finding.Connection && !isUnheard(f) && f.ID != "contact_stale"
	}) {
		found = slices.DeleteFunc(found, isUnheard)
	}
	// a stale contact is the effect of another finding about the connection
	explained := slices.ContainsFunc(slices.Concat(found, own), func(f Finding) bool {
		return f.Kind == finding.Connection && f.ID != "contact_stale"
	})
	for _, f := range own {
		if slices.Contains(checkedByDoctor, string(f.ID)) || f.ID == "contact_stale" && explained {
			continue
		}
		// The agent tells brokers of it. As another kind it would come back to the agent, and outlast its cause.
		f.Kind, f.Where, f.What, f.Next = finding.Connection, oneLine(f.Where), oneLine(f.What), oneLine(f.Next)
		found = append(found, f)
	}
	return found
}
