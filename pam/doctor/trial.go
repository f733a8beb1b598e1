package doctor

import (
	"context"

	"pim-ssh/pam/enforce"
)

// CheckTrial finds what enforce would refuse on a host that observes. It calls enforce.Trial, so it must run in a
// process of its own.
func CheckTrial(ctx context.Context, p HostState) ([]Finding, error) {
	problems, err := enforce.Trial(ctx, p.plan())
	found := findings(problems)
	for i, f := range found {
		found[i].What, found[i].Withholds, found[i].Fails = "enforce would refuse: "+f.What, "", ""
	}
	return found, err
}

// Untried is the finding that CheckTrial failed.
func Untried(err error) Finding {
	return newFinding("enforce_untried", "enforce",
		"it is not known whether enforce would work here: "+oneLine(err.Error()),
		"pim-hostd enforce runs the same checks, and undoes everything if one fails")
}
