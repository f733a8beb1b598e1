package cmd

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// decidesAccess lists the folders, including their subfolders, whose code opens, refuses or ends a grant. Package
// broker itself does that too. Alerts are listed because an alert can revoke a grant.
var decidesAccess = []string{"broker/rules/fsm", "broker/rules/event", "broker/policy", "broker/rules/alert", "broker/protocol/mfa", "broker/protocol/poolenrol",
	"certs", "cluster", "pam/agent", "pam/accounts", "pam/expiry", "pam/groups", "pam/sudoers"}

// Programs ignore the members of a statement.Extra that they do not know. If one affected a decision, two releases
// would decide differently under the same rules.
func TestAccessDecisionsNeverReadFieldsThatOlderReleasesIgnore(t *testing.T) {
	all, fset := sources(t)
	for _, s := range all {
		if s.test || (s.pkg != "broker" && !slices.ContainsFunc(decidesAccess, func(dir string) bool {
			return strings.HasPrefix(s.pkg+"/", dir+"/")
		})) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if field, ok := n.(*ast.SelectorExpr); ok && field.Sel.Name == "Extra" {
				t.Errorf("%s: a fact that affects access needs a field of its own, and new rules", fset.Position(n.Pos()))
			}
			return true
		})
	}
}
