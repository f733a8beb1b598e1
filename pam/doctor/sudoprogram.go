package doctor

import (
	"context"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/pam/finding"
)

// checkSudoProgram checks that the users of this host's roles with sudo can start sudo as root.
func checkSudoProgram(ctx context.Context, p HostState) []Finding {
	doc := p.Chain.Current()
	host := p.host()
	callers := host.SudoFrom
	isNeeded := false
	for name, role := range doc.Roles {
		if len(role.Sudo) == 0 || !role.Hosts.Selects(p.Host.Name, p.Host.Labels) {
			continue
		}
		isNeeded = true
		for person, listed := range doc.People {
			if role.SudoFrom == "" && doc.Eligible(person, name) {
				callers = append(callers, listed.Account)
			}
		}
	}
	if !isNeeded {
		return nil
	}

	why, next := host.WhySudoFails(ctx, lists.SortedSet(callers)...)
	if why == "" {
		return nil
	}
	f := finding.New(finding.SudoUnusable, p.Platform.Sudo.Program, "grants cannot be used for sudo: "+why, next)
	f.Fails = finding.Parts(finding.Sudo)
	return []Finding{f}
}
