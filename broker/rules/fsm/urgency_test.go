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
func TestEveryKindOfRaftCommandHasTheExpectedPriority(t *testing.T) {
	dep := newAdminRoles(t)
	p := dep.signRequest("alice", "root", "db1")
	admin := dep.signAdminRequest("erin", statement.Operator)
	dep.accept(p)
	dep.accept(admin)
	named := map[CommandKind]bool{}
	for name, try := range map[string]struct {
		command Command
		want    Urgency
	}{
		"a request":              {dep.command(p), Routine},
		"an approval":            {dep.command(dep.signApproval("bob", p)), Routine},
		"an admin's request":     {dep.command(admin), Recovery},
		"its approval":           {dep.command(dep.signApproval("bob", admin)), Recovery},
		"a denial":               {dep.command(dep.signDenial("bob", p)), Urgent},
		"a withdrawal":           {dep.command(dep.signEnd("alice", statement.Withdraw, p)), Urgent},
		"a revocation":           {dep.command(dep.signEnd("dave", statement.Revoke, p)), Urgent},
		"a report":               {dep.command(dep.signRefusalReport("db1", 1)), Notice},
		"an enrolment":           {dep.command(dep.signEnrolment("new", "db")), Routine},
		"a certificate":          {dep.command(dep.signCertificate("alice", p, "a desk")), Routine},
		"a policy":               {Command{Kind: AdoptPolicy}, Recovery},
		"a raise of the rules":   {Command{Kind: RaiseRules}, Notice},
		"a removed broker":       {Command{Kind: ChangeCluster}, Urgent},
		"a restore":              {Command{Kind: BeginEpoch}, Urgent},
		"a removed host":         {dep.command(dep.signRemoval("dave", "db1")), Urgent},
		"an alert":               {Command{Kind: ActOnAlert}, Urgent},
		"an acknowledgement":     {Command{Kind: AcknowledgeAlerts}, Notice},
		"an attestation":         {Command{Kind: ReviewEligibility}, Notice},
		"an archive":             {Command{Kind: ArchiveRecord}, Urgent},
		"a filling disk":         {Command{Kind: WarnOfDisk}, Notice},
		"a drill":                {Command{Kind: AnnounceDrill}, Notice},
		"a test message":         {Command{Kind: SendTestMessage}, Notice},
		"a blocked key":          {Command{Kind: BlockKeys}, Urgent},
		"a review":               {dep.command(dep.signReview("carol", p)), Urgent},
		"a second factor":        {dep.command(dep.signFactor("alice", "123456", "")), Routine},
		"a block of a subject":   {dep.command(dep.signSubjectBlock("dave", "zoe@corp", "id-zoe", false)), Urgent},
		"keys of a provider":     {SetKeys(policy.KeySet{}, dep.now), Recovery},
		"a sum of refusals":      {Command{Kind: SumRefusals}, Notice},
		"silent hosts of a pool": {Command{Kind: DropHosts}, Notice},
		"seeds for new brokers":  {Reseal(nil, dep.now), Recovery},
		"a renewal":              {dep.command(dep.signRenewal("alice", "root", startTime.Add(3600))), Routine},
		"a look at the clock":    {TickAt(dep.now, nil), Urgent},
		"what is not known":      {Command{Kind: "Grant"}, Routine},
		"a decision of nobody":   {Command{Kind: FileDecision}, Routine},
	} {
		if got := dep.state.UrgencyOf(try.command); got != try.want {
			t.Errorf("%s has urgency %d, want %d", name, got, try.want)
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
func TestPreviewingARevisionDoesNotVerifyActiveGrantsAgain(t *testing.T) {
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
