package policy

import (
	"context"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hosts"
)

// hostFindingsJSON is a host with some of its findings, as `policy check -o json` prints it.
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

// hostFindings returns two lists of hosts: those where break-glass is broken or overdue for a drill, and those that
// cannot record sessions. The stewards may be able to fix that in the next revision. Both lists are empty if the policy
// uses neither feature, or if the user cannot read host reports.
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

	seen, _ := hosts.Seen(ctx, c)
	for _, host := range seen {
		if host.Count == 0 || max(len(breakglass), len(recording)) == maxHosts || hosts.ReadReadiness(ctx, c, &host) != nil {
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
	return cli.Keep(findings, func(f string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(f, prefix) })
	})
}
