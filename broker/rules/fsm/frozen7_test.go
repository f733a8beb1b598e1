package fsm

import "testing"

// Release 0.4.0 (commit 3b8fb2f8) wrote testdata/rules7 from the same signed messages.
func TestOldRulesGiveTheSameOutputAsRelease040(t *testing.T) {
	dep := addEveryEvent(t, newDeploymentUnder(t, 7))
	addBreakglassSessions(t, dep)
	addAnnouncedRevision(t, dep)
	addBlocks(dep)
	addProposals(t, dep)
	addSSOEvents(dep)
	addPoolEvents(dep)
	for name, got := range dep.goldenFiles() {
		checkGolden(t, "rules7/"+name, got)
	}
}
