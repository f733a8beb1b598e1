package doctor

import (
	"slices"

	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/doctor/health"
)

// checkedByDoctor are the ids of the agent's findings that the doctor has checks of its own for.
var checkedByDoctor = []finding.ID{finding.BrokersUnheard, finding.ClockSkew, finding.DiskFull, finding.GrantingStopped,
	finding.MachineCopied, finding.PolicyExpired, finding.VersionSudo}

// withAgentFindings adds the findings that only the running agent knows, such as refusals by brokers. The caller must
// just have asked the agent for its status. If the agent knows why it cannot reach a broker, that replaces the advice
// to read its log.
func withAgentFindings(p HostState, found []Finding) []Finding {
	own, err := health.ReadOwnFindings(p.RunDir)
	if err != nil {
		return append(found, finding.New(finding.Unreadable, "agent",
			"cannot read the agent's findings: "+oneLine(err.Error()), "df /run; journalctl -u pim-hostd -p err"))
	}

	isUnheard := func(f Finding) bool { return f.ID == finding.BrokersUnheard }
	explains := func(f Finding) bool {
		return f.Kind == finding.Connection && f.ID != finding.ContactStale && f.ID != finding.ProviderUnreachable &&
			f.ID != finding.DailyCeiling
	}
	if slices.ContainsFunc(own, func(f Finding) bool { return explains(f) && !isUnheard(f) }) {
		found = slices.DeleteFunc(found, isUnheard)
	}

	// a stale contact is the effect of another finding about the connection
	explained := slices.ContainsFunc(slices.Concat(found, own), explains)
	for _, f := range own {
		if slices.Contains(checkedByDoctor, f.ID) || (f.ID == finding.ContactStale && explained) {
			continue
		}
		// The agent reports this finding to brokers itself. With any other kind, it would be passed back to the agent
		// and outlast its cause.
		f.Kind = finding.Connection
		found = append(found, f)
	}
	return found
}
