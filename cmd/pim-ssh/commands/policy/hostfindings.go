package policy

import (
	"context"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
)

// hostFindingsJSON lists the problems that one host reports with break-glass or with session recording, for `policy
// check -o json`.
type hostFindingsJSON struct {
	Host     statement.HostName `json:"host"`
	Findings []string           `json:"findings"`
}

const (
	// hostsTimeout is how long policy check waits for the brokers before it continues without them.
	hostsTimeout = 3 * time.Second
	// maxHosts is the maximum number of hosts that policy check lists.
	maxHosts = 20
)

// hostFindings returns the hosts with problems that the stewards may be able to fix in the next revision. The
// breakglass result lists hosts where break-glass access is broken or overdue for a test. The recording result lists
// hosts that cannot record sessions.
//
// Both are empty if the policy uses neither feature, or if the user cannot read host reports.
func hostFindings(ctx context.Context, env *cli.Env, doc *policy.Document) (breakglass, recording []hostFindingsJSON) {
	if doc.Breakglass == nil && doc.Recordings == nil {
		return nil, nil
	}
	c, err := env.Offline()
	if err != nil {
		return nil, nil
	}

	ctx, stop := context.WithTimeout(ctx, hostsTimeout)
	defer stop()
	if c.Update(ctx) != nil || !c.Oversees() {
		return nil, nil
	}

	seen, _ := hostview.List(ctx, c)
	for _, host := range seen {
		if host.Count == 0 || max(len(breakglass), len(recording)) == maxHosts || hostview.ReadReadiness(ctx, c, &host) != nil {
			continue
		}
		if found := withPrefix(host.Findings, "breakglass_"); len(found) > 0 && doc.Breakglass != nil {
			breakglass = append(breakglass, hostFindingsJSON{host.Name, found})
		}
		if found := withPrefix(host.Findings, "recorder_", "recording_"); len(found) > 0 && doc.Recordings != nil {
			recording = append(recording, hostFindingsJSON{host.Name, found})
		}
	}
	return breakglass, recording
}

func withPrefix(findings []string, prefixes ...string) []string {
	return lists.Keep(findings, func(f string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(f, prefix) })
	})
}
