package doctor

import (
	"context"
	"fmt"
	"os"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/enforce"
)

// drillEvery is the maximum age of the last drill.
const drillEvery = 90 * statement.Day

// checkDrills checks that custodians have tested break-glass, and that it worked. Before the first drill, the time
// counts from the setup of break-glass.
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
	since, what := last.At, fmt.Sprintf("the last break-glass drill was at %s", last.At)
	if since == 0 {
		info, err := os.Stat(p.Since)
		if err != nil {
			return nil // not set up yet, which is a finding of its own
		}
		since, what = statement.TimeOf(info.ModTime()), "break-glass has never been tested on this host"
	}
	if statement.TimeOf(p.Now()) < since.Add(drillEvery) {
		return nil
	}
	return []Finding{finding.New(finding.BreakglassDrill, "drill", what+"; a drill is due every 90 days", next)}
}
