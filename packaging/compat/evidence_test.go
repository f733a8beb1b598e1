package compat

import "strings"

// verifyEvidence writes and verifies evidence of all that the released version recorded, and of what came after it.
func (l *usedDeployment) verifyEvidence(b build) {
	l.t.Helper()
	frank := l.people["frank"]
	written := l.readJSON(b, "frank", "evidence", "--since", "1d", "-o", "evidence")
	id := written[0].(map[string]any)["deployment"].(string)
	text, problems, _ := frank.run(b, "evidence", "verify", "evidence", "--deployment", id)
	for _, what := range []string{"open", "revoked", "returned", "removed", "after the restore"} {
		_, told, _ := strings.Cut(text, "\ng-"+l.stems[what]+"\n")
		if told, _, _ = strings.Cut(told, "\n\n"); !strings.Contains(told, "of the policy proves the grant") {
			l.t.Errorf("the evidence does not prove %s:\n%s%s", what, text, problems)
		}
	}
}
