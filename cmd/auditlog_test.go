package cmd

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// copiesTheLog lists the files of pim-ssh that copy whole audit logs to and from backups. They do not query events.
var copiesTheLog = []string{"cmd/pim-ssh/commands/cluster/backup.go", "cmd/pim-ssh/commands/cluster/backupseries.go",
	"cmd/pim-ssh/commands/cluster/backupstate.go", "cmd/pim-ssh/commands/cluster/restore.go", "cmd/pim-ssh/commands/cluster/restoreverify.go"}

// A command that read a broker's tiles, bundles, checkpoints, index or recordings by itself would believe that broker.
// So would one that read the reports about a grant, or who has confirmed its end. broker/client verifies an approver's
// view of earlier grants itself, because that is part of its released API.
func TestCLIReadsAuditLogOnlyThroughVerifyingReader(t *testing.T) {
	packages := []string{"pim-ssh/broker/auditlog/tiles", "pim-ssh/broker/auditlog/verifylog", "golang.org/x/mod/sumdb/..."}
	methods := []string{"Record", "RecordOnce", "EventsFor", "Carryover", "Pieces", "Source"}            // of api.Client, auditquery and reader.Log
	aboutAGrant := []string{"Activity", "ActivityWithoutEnds", "Earlier", "EarlyEnd", "UnconfirmedEnds"} // of api.Client and client.Client
	functions := []string{"Open", "Extends", "ProvenHashes", "TilePath", "PathCheckpoint", "Source"}
	all, fset := sources(t)
	for _, s := range all {
		if s.test || !matches([]string{"cmd/pim-ssh/...", "broker/client"}, s.pkg) || slices.Contains(copiesTheLog, s.path) {
			continue
		}
		for _, imp := range imports(s.file) {
			if matches(packages, imp) {
				t.Errorf("%s imports %s: use broker/auditor/reader, which compares the brokers' logs", s.path, imp)
			}
		}
		hasTrees := slices.Contains(imports(s.file), "pim-ssh/broker/protocol/logtree")
		ast.Inspect(s.file, func(n ast.Node) bool {
			isRaw := false
			switch n := n.(type) {
			case *ast.CallExpr:
				called, is := n.Fun.(*ast.SelectorExpr)
				isRaw = is && (slices.Contains(methods, called.Sel.Name) ||
					(slices.Contains(aboutAGrant, called.Sel.Name) && s.path != "broker/client/earlier.go"))
			case *ast.SelectorExpr:
				x, is := n.X.(*ast.Ident)
				isRaw = is && hasTrees && x.Name == "logtree" && slices.Contains(functions, n.Sel.Name)
				if view, is := n.X.(*ast.SelectorExpr); is {
					isRaw = view.Sel.Name == "GrantView" && n.Sel.Name == "EndedOn"
				}
			case *ast.BasicLit:
				isRaw = strings.Contains(n.Value, "/v1/tile") || strings.Contains(n.Value, "/v1/checkpoint")
			}
			if isRaw {
				t.Errorf("%s reads the audit log or hosts' reports by itself: use broker/auditor/reader, which verifies them", fset.Position(n.Pos()))
			}
			return true
		})
	}
}
