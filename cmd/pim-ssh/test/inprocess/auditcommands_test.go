package inprocess

import (
	"encoding/csv"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// newCommandGrant publishes an audit log with one ended grant, for a single command as postgres. The grant's role also
// allows sudo as root. The host sends the reports in one batch, as it does for a quick command.
func newCommandGrant(t *testing.T, reports ...statement.Report) (closedGrant, *auditLog) {
	three := startThreeBrokers(t)
	log := three.newAuditLog().fork(1)
	for _, p := range slices.Concat(three.chain.Proofs()[1:], three.enrolments) {
		log.file(p)
	}
	request := three.request("alice", func(r *statement.Request) {
		r.Command = statement.Command{Account: "postgres", Text: clitest.ApprovedText}
	})
	log.file(request)
	log.file(three.decision("bob", statement.Approve, request))
	grant := string(broker.StemOf(request.Hash()).Grant())

	sequence := uint64(0)
	send := func(r statement.Report) {
		sequence++
		r.Head = three.head("dave", statement.KindReport)
		r.Person = ""
		r.Host = "db1"
		r.Sequence = sequence
		r.At = r.Created
		r.Grant = grant
		r.Service = "pim-hostd"
		log.file(three.sign(r, three.machines["db1"]))
	}
	batch := statement.Report{What: statement.ReportsBatched}
	for _, r := range reports {
		batch.Batch = append(batch.Batch, statement.Routine{What: r.What, Session: "s-1", Service: "sshd", Account: "postgres",
			At: log.now(), Command: r.Command, Extra: r.Extra})
	}
	if len(reports) > 0 {
		send(batch)
	}
	log.file(three.sign(statement.End{Head: three.head("alice", statement.KindEnd), Grant: grant, How: statement.Return}, three.keys["alice"]))
	send(statement.Report{What: statement.GrantEnded})
	three.publishAll(log)
	return closedGrant{three, grant, three.user("frank")}, log
}

// wantInAudit runs an audit command and returns its output. It checks that the command succeeds, prints each text, and
// mentions no sudo run.
func (g closedGrant) wantInAudit(t *testing.T, command string, texts ...string) string {
	t.Helper()
	out, stderr, code := g.frank.Run(strings.Fields("audit " + command)...)
	lacks := func(text string) bool { return !strings.Contains(strings.Join(strings.Fields(out), " "), text) }
	if code != 0 || slices.ContainsFunc(texts, lacks) || !lacks("sudo ran") || !lacks("sudo run") || !lacks("sudo:") ||
		(strings.Contains(out, "exit status") && strings.Contains(stderr, "are unknown")) {
		t.Errorf("audit %s: exit %d; want %q\n%s%s", command, code, texts, out, stderr)
	}
	return out
}

func TestAuditViewsDistinguishOneCommandGrantFromShellAccess(t *testing.T) {
	g, _ := newCommandGrant(t, clitest.CommandLogin, clitest.CommandStart, clitest.CommandExit(3))
	quoted := strconv.Quote(clitest.ApprovedText)
	for _, command := range []string{"list", "show " + g.id} {
		g.wantInAudit(t, command, "requests db-admin for one command as postgres ("+clitest.ApprovedText+")",
			"may use db-admin for one command as postgres on db1", "started the approved command for postgres ("+clitest.ApprovedText+")",
			"session closed for postgres, exit status 3")
	}
	g.wantInAudit(t, "grants --require-complete", "one command (exit status 3): "+clitest.ApprovedText)
	g.wantInAudit(t, "grants --json", `"command":`+quoted+`,"command_started":"20`, `"exit_status":3`, `"sudo_runs":0`, `"commands":[]`)
	g.wantInAudit(t, "export", `"command":`+quoted+`,"command_as":"postgres"`, `"exit_status":3`)
	g.wantInAudit(t, "export --format csv", "--since 2026-01-02T03:04:05Z", "exit status 3")
	g.wantInAudit(t, "export --format ocsf", `"cmd_line":`+quoted, `"exit_status":3`)
	g.wantInAudit(t, "evidence verify "+g.writeEvidence(t)+" --deployment "+g.chain.Deployment().String(),
		"only this command, once, as postgres: "+clitest.ApprovedText, "the approved command started", "ended, exit status 3")

	rows, err := csv.NewReader(strings.NewReader(g.wantInAudit(t, "grants --format csv"))).ReadAll()
	g.must(err)
	cell := func(name string) string { return rows[1][slices.Index(rows[0], name)] }
	if cell("command") != clitest.ApprovedText || cell("command_started") == "" || cell("command_result") != "exit status 3" ||
		cell("commands") != "" || cell("verdict") != "verified" {
		t.Errorf("the CSV is %q", rows)
	}

	if out := g.wantInAudit(t, "grants --account root"); strings.Contains(out, "alice") {
		t.Errorf("the role's sudo made a command as postgres count as root:\n%s", out)
	}
	g.wantInAudit(t, "grants --account postgres", "alice")

	file := filepath.Join(t.TempDir(), "report.html")
	g.wantInAudit(t, "report --out "+file)
	page, err := os.ReadFile(file)
	g.must(err)
	for text, isWanted := range map[string]bool{`id="single-commands">1<`: true, `id="sudo-runs">0<`: true, "one command (exit status 3)": true,
		"--since 2026-01-02T03:04:05Z": true, "Held full root": false} {
		if strings.Contains(string(page), text) != isWanted {
			t.Errorf("the report has %q: %t", text, !isWanted)
		}
	}
}

func TestACommandWithoutAnExitStatusIsNotShownAsDone(t *testing.T) {
	for result, c := range map[string]struct {
		reports []statement.Report
		inList  string
	}{
		"exit status 0":       {[]statement.Report{clitest.CommandLogin, clitest.CommandStart, clitest.CommandExit(0), clitest.CommandLogin, clitest.CommandClose}, "exit status 0"},
		"exit status unknown": {[]statement.Report{clitest.CommandLogin, clitest.CommandStart, clitest.CommandClose}, "exit status unknown"},
		"could not start":     {[]statement.Report{clitest.CommandLogin, clitest.CommandStart, clitest.CommandExit(statement.NotStarted)}, "could not start"},
		"no start reported":   {nil, ""},
	} {
		g, _ := newCommandGrant(t, c.reports...)
		g.wantInAudit(t, "grants --require-complete", "one command ("+result+")")
		g.wantInAudit(t, "list", c.inList)
	}
}

func TestAuditFailsIfACommandDiffersFromTheSignedRequest(t *testing.T) {
	wantFailed := func(what string, g closedGrant) {
		out, stderr, code := g.frank.Run("audit", "grants", "--json", "--with-verdict")
		if code != 1 || lastVerdict(out).State != verdict.Failed {
			t.Errorf("%s: exit %d\n%s%s", what, code, out, stderr)
		}
	}

	g, _ := newCommandGrant(t, clitest.CommandLogin, statement.Report{What: statement.CommandRan, Command: "id"}, clitest.CommandExit(0))
	wantFailed("the host ran another command", g)

	for what, text := range map[string]string{"the brokers logged another command": "id", "the brokers logged a shell": ""} {
		g, log := newCommandGrant(t)
		for i, leaf := range log.leaves {
			e, err := event.Decode(leaf)
			g.must(err)
			if opened, is := e.(*event.GrantOpened); is {
				opened.Grant.Command = text
				log.leaves[i], err = event.Encode(opened)
				g.must(err)
			}
		}
		g.publishAll(log)
		wantFailed(what, g)
	}
}
