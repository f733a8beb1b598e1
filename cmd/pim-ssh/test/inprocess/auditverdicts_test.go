package inprocess

import (
	"encoding/json/v2"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// closedGrant is three honest brokers whose audit log has one grant. The user has ended the grant, and the host has
// reported its end.
type closedGrant struct {
	*threeBrokers
	id    string
	frank *clitest.User
}

func newClosedGrant(t *testing.T) closedGrant {
	three := startThreeBrokers(t)
	log := three.newAuditLog().fork(1) // drop the open grant that newAuditLog adds
	for _, p := range slices.Concat(three.chain.Proofs()[1:], three.enrolments) {
		log.file(p)
	}
	grant := log.approve("alice")
	log.file(three.sign(statement.End{Head: three.head("alice", statement.KindEnd), Grant: string(grant), How: statement.Return},
		three.keys["alice"]))
	log.file(*three.report("db1", three.machines["db1"], statement.Report{What: statement.GrantEnded, Grant: string(grant)}))
	log.file(three.sign(statement.End{Head: three.head("mallory", statement.KindEnd), Grant: string(grant), How: statement.Revoke,
		Reason: "refused"}, three.keys["mallory"]))
	three.publishAll(log)
	return closedGrant{three, string(grant), three.user("frank")}
}

// writeEvidence returns a new folder with the grant's evidence.
func (g closedGrant) writeEvidence(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "evidence")
	if out, stderr, code := g.frank.Run("audit", "evidence", g.id, "--out", dir); code != 0 && code != 8 {
		t.Fatalf("audit evidence: exit %d\n%s%s", code, out, stderr)
	}
	return dir
}

// alter flips one bit in each file that matches a glob pattern.
func alter(t *testing.T, pattern string) {
	paths, _ := filepath.Glob(pattern)
	if len(paths) == 0 {
		t.Fatalf("no file matches %s", pattern)
	}
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err == nil {
			data[len(data)/2] ^= 1
			err = os.WriteFile(path, data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func (g closedGrant) alterLogs(t *testing.T) {
	for _, dir := range g.dirs {
		alter(t, filepath.Join(dir, "tile/entries/000.p/*"))
	}
}

// lastVerdict returns the verdict from the last line of JSON output.
func lastVerdict(out string) verdict.Verdict {
	var last struct {
		Verdict verdict.Verdict `json:"verdict"`
	}
	out = strings.TrimSpace(out)
	_ = json.Unmarshal([]byte(out[strings.LastIndex(out, "\n")+1:]), &last) // an error leaves the zero verdict
	return last.Verdict
}

var verdictLine = regexp.MustCompile(`(?m)^(?:== |pim-ssh: )?(verified|incomplete|FAILED): `)

// verdictsIn returns the verdicts with which lines of the text begin, without consecutive duplicates.
func verdictsIn(text string) (states []verdict.State) {
	for _, match := range verdictLine.FindAllStringSubmatch(text, -1) {
		states = append(states, verdict.State(strings.ToLower(match[1])))
	}
	return slices.Compact(states)
}

func TestAuditJSONOmitsTheVerificationResultUnlessItIsRequested(t *testing.T) {
	g := newClosedGrant(t)
	for command, rows := range map[string]int{"grants": 1, "verify": 3} {
		if out, stderr, code := g.frank.Run("audit", command, "--json"); code != 0 || strings.Count(out, "\n") != rows {
			t.Errorf("audit %s: exit %d\n%s%s", command, code, out, stderr)
		}
		if out, stderr, code := g.frank.Run("audit", command, "--with-verdict"); code != 2 || out != "" {
			t.Errorf("audit %s without --json: exit %d\n%s%s", command, code, out, stderr)
		}
	}
	g.alterLogs(t)
	if out, stderr, code := g.frank.Run("audit", "grants", "--json"); code != 1 || out != "" {
		t.Errorf("an altered log: exit %d\n%s%s", code, out, stderr)
	}
}

func TestEveryAuditCommandFailsOnATamperedCopyOfTheAuditLog(t *testing.T) {
	g := newClosedGrant(t)
	g.alterLogs(t)
	dir := g.dirs["b1"]
	archive := t.TempDir()
	for _, command := range []string{"grants", "list", "list --since 1d", "export", "report", "show " + g.id, "show r-aaaaaaaa"} {
		out, stderr, code := g.frank.Run(append(strings.Fields("audit "+command), "--dir", dir, "--archive", archive)...)
		if code != 1 || !slices.Equal(verdictsIn(stderr), []verdict.State{verdict.Failed}) ||
			!strings.HasSuffix(stderr, fmt.Sprintf("try: pim-ssh audit verify --archive %s --dir %s\n", archive, dir)) {
			t.Errorf("audit %s: exit %d\n%s%s", command, code, out, stderr)
		}
	}
}

func TestEvidenceOfWrongDeploymentFailsWithDistinctErrorCode(t *testing.T) {
	g := newClosedGrant(t)
	folder := g.writeEvidence(t)
	other := statement.HashOf([]byte("another deployment")).String()
	for _, command := range []string{"verify", "play"} {
		out, stderr, code := g.frank.Run("audit", "evidence", command, folder, "--deployment", other, "--json")
		if v := lastVerdict(out); code != 1 || v.State != verdict.Failed || v.Reasons[0].Code != "wrong-deployment" {
			t.Errorf("%s: exit %d\n%s%s", command, code, out, stderr)
		}
	}
}

func TestAuditVerifyDoesNotReportRefusedRevocationAsRequest(t *testing.T) {
	if out, stderr, code := newClosedGrant(t).frank.Run("audit", "verify"); code != 0 ||
		!strings.Contains(stderr, "1 signed message that the brokers refused") {
		t.Errorf("exit %d\n%s%s", code, out, stderr)
	}
}
