package doctor

import (
	"context"

	"pim-ssh/pam/finding"
)

// CheckTrial finds what enforce would refuse on a host that observes. It calls enforce.Host.Trial, so it must run in
// a process of its own.
func CheckTrial(ctx context.Context, p HostState) ([]Finding, error) {
	found, err := p.host().Trial(ctx, Findings)
	for i, f := range finished(found) {
		found[i].What, found[i].Withholds, found[i].Fails = "enforce would refuse: "+f.What, "", ""
	}
	return found, err
}

// Untried is the finding that CheckTrial failed.
func Untried(err error) Finding {
	return finding.New(finding.EnforceUntried, "enforce",
		"cannot test whether enforce would work here: "+oneLine(err.Error()),
		"pim-hostd enforce runs the same checks, and undoes everything if one fails")
}
