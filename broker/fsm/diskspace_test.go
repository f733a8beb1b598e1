package fsm

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strconv"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// The test names every kind of command, so that somebody decides about each new one.
func TestOnlyEndsOfAccessNeedLittleDiskRoom(t *testing.T) {
	dep := resumeDeployment(t)
	p := dep.signRequest("alice", "root", "db1")
	named := map[CommandKind]bool{}
	for name, try := range map[string]struct {
		command Command
		room    DiskRoom
	}{
		"a request":              {dep.command(p), RoomPlenty},
		"an approval":            {dep.command(dep.signApproval("bob", p)), RoomPlenty},
		"a denial":               {dep.command(dep.signDenial("bob", p)), RoomLeast},
		"a withdrawal":           {dep.command(dep.signEnd("alice", statement.Withdraw, p)), RoomLeast},
		"a revocation":           {dep.command(dep.signEnd("dave", statement.Revoke, p)), RoomLeast},
		"a report":               {dep.command(dep.signRefusalReport("db1", 1)), RoomSome},
		"an enrolment":           {dep.command(dep.signEnrolment("new", "db")), RoomPlenty},
		"a certificate":          {dep.command(dep.signCertificate("alice", p, "a desk")), RoomPlenty},
		"a policy":               {Command{Kind: AdoptPolicy}, RoomPlenty},
		"a raise of the rules":   {Command{Kind: RaiseRules}, RoomPlenty},
		"a removed broker":       {Command{Kind: ChangeCluster}, RoomLeast},
		"a restore":              {Command{Kind: BeginEpoch}, RoomLeast},
		"a removed host":         {dep.command(dep.signRemoval("dave", "db1")), RoomLeast},
		"an alert":               {Command{Kind: ActOnAlert}, RoomLeast},
		"an acknowledgement":     {Command{Kind: AcknowledgeAlerts}, RoomSome},
		"an attestation":         {Command{Kind: ReviewEligibility}, RoomSome},
		"an archive":             {Command{Kind: ArchiveRecord}, RoomLeast},
		"a filling disk":         {Command{Kind: WarnOfDisk}, RoomSome},
		"a drill":                {Command{Kind: AnnounceDrill}, RoomSome},
		"a test message":         {Command{Kind: SendTestMessage}, RoomSome},
		"a blocked key":          {Command{Kind: BlockKeys}, RoomLeast},
		"a review":               {dep.command(dep.signReview("carol", p)), RoomLeast},
		"a second factor":        {dep.command(dep.signFactor("alice", "123456", "")), RoomPlenty},
		"a block of a subject":   {dep.command(dep.signSubjectBlock("dave", "zoe@corp", "id-zoe", false)), RoomLeast},
		"keys of a provider":     {SetKeys(policy.KeySet{}, dep.now), RoomSome},
		"a sum of refusals":      {Command{Kind: SumRefusals}, RoomSome},
		"silent hosts of a pool": {Command{Kind: DropHosts}, RoomSome},
		"seeds for new brokers":  {Reseal(nil, dep.now), RoomPlenty},
		"a renewal":              {dep.command(dep.signRenewal("alice", "root", startTime.Add(3600))), RoomPlenty},
		"a look at the clock":    {TickAt(dep.now, nil), RoomLeast},
		"what is not known":      {Command{Kind: "Grant"}, RoomPlenty},
		"a decision of nobody":   {Command{Kind: FileDecision}, RoomPlenty},
	} {
		if room := try.command.DiskRoom(); room != try.room {
			t.Errorf("%s needs room %d, want %d", name, room, try.room)
		}
		named[try.command.Kind] = true
	}
	for _, kind := range commandKinds(t) {
		if !named[kind] {
			t.Errorf("no command of kind %s is named here", kind)
		}
	}
}

// commandKinds returns every kind that command.go declares.
func commandKinds(t *testing.T) []CommandKind {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "command.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	var kinds []CommandKind
	ast.Inspect(file, func(n ast.Node) bool {
		spec, declares := n.(*ast.ValueSpec)
		if !declares {
			return true
		}
		if of, named := spec.Type.(*ast.Ident); named && of.Name == "CommandKind" {
			kind, err := strconv.Unquote(spec.Values[0].(*ast.BasicLit).Value)
			if err != nil {
				t.Fatal(err)
			}
			kinds = append(kinds, CommandKind(kind))
		}
		return false
	})
	return kinds
}

// Preview must be cheap: Decide proves every live grant, and Preview none.
func TestPreviewOfAPolicyProvesNoGrant(t *testing.T) {
	dep := resumeDeployment(t)
	dep.openGrant()
	command := dep.command(dep.signRevision(func(doc *policy.Document) { delete(doc.Roles, "db-admin") }))
	decided, err := Decide(dep.state, command)
	if err != nil || len(decided.Events) != 2 {
		t.Fatalf("%d events, %v", len(decided.Events), err)
	}
	foreseen, err := Preview(dep.state, command)
	if err != nil || len(foreseen.Events) != 1 {
		t.Errorf("Preview returned %d events, %v", len(foreseen.Events), err)
	}
}
