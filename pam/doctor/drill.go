package doctor

import (
	"context"
	"fmt"
	"strings"

	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/enforce"
)

// checkDrills reports a drill that failed on this host. When the next one is due is for pim-ssh doctor to say.
func checkDrills(_ context.Context, p HostState) []Finding {
	if p.Unread != nil || !enforce.Enforcing() || p.Chain.Current().Breakglass == nil {
		return nil
	}
	next := "with the custodians: pim-ssh breakglass drill " + string(p.Host.Name)
	last := p.Entries.LastDrill()
	if len(last.Failed) > 0 {
		what := fmt.Sprintf("the break-glass drill at %s failed: %s", last.At, oneLine(strings.Join(last.Failed, "; ")))
		return []Finding{finding.New(finding.BreakglassDrillFailed, "drill", what, "fix that; then, "+next)}
	}
	return nil
}
