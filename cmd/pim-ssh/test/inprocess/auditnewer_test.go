package inprocess

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/broker/auditor/evidence"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

var anyVerdict = regexp.MustCompile(`(?i)failed|verified|not intact|"verdict"`)

// wantTooOld checks that a command asks for an upgrade, and gives no verdict.
func wantTooOld(t *testing.T, u *clitest.User, wantCode int, words ...string) {
	t.Helper()
	out, stderr, code := u.Run(words...)
	asksForUpgrade := strings.Contains(stderr, "this pim-ssh is too old") && strings.Contains(stderr, "try: upgrade pim-ssh")
	if code != wantCode || !asksForUpgrade || anyVerdict.MatchString(out+stderr) {
		t.Errorf("%v: exit %d, want %d with a hint to upgrade and no verdict\n%s%s", words, code, wantCode, out, stderr)
	}
}

// appendNewerRules appends an event that raises the rules version beyond what this release supports.
func (b *auditLog) appendNewerRules() {
	raise := statement.Cluster{Head: b.head("dave", statement.KindCluster), Action: statement.SetRulesVersion, Rules: event.Rules + 1}
	head := event.Header{V: event.Version, Index: uint64(len(b.leaves)), At: b.now(), Kind: "RulesRaised"}
	leaf, err := event.Encode(&event.RulesRaised{Header: head, Rules: raise.Rules, Person: "dave", Proof: b.sign(raise, b.keys["dave"])})
	b.must(err)
	b.leaves = append(b.leaves, leaf)
}

func (b *auditLog) appendNewerEvent() {
	b.leaves = append(b.leaves, fmt.Appendf(nil, `{"v":1,"index":%d,"kind":"GrantPaused"}`, len(b.leaves)))
}

func TestAuditCommandsAskForUpgradeIfLogHasNewerFormat(t *testing.T) {
	for name, appendNewer := range map[string]func(*auditLog){"rules": (*auditLog).appendNewerRules, "event": (*auditLog).appendNewerEvent} {
		t.Run(name, func(t *testing.T) {
			three := startThreeBrokers(t)
			log := three.newAuditLog()
			grant := log.approve("alice")
			appendNewer(log)
			three.publishAll(log)
			frank := three.user("frank")
			for _, words := range everyReader(t, grant) {
				wantTooOld(t, frank, 1, words...)
			}
			for _, command := range []string{"verify", "verify --json --with-verdict", "grants", "show " + string(grant)} {
				wantTooOld(t, frank, 1, append(strings.Fields("audit "+command), "--dir", three.dirs["b1"])...)
			}
		})
	}
}

// A search with an index does not read the event that raised the rules.
func TestAuditAndBackupCommandsAskForAnUpgradeIfBrokersAreNewer(t *testing.T) {
	g := newClosedGrant(t)
	g.rules = event.Rules + 1
	wantTooOld(t, g.frank, 1, "audit", "grants", "--person", "alice")

	key, err := signtest.NewAgeIdentity()
	g.must(err)
	wantTooOld(t, g.user("dave"), 1, "cluster", "backup", filepath.Join(t.TempDir(), "backup"), "--to", key.Recipient().String())
}

func TestAuditFailsOnDivergentLogsEvenIfOneHasNewerFormat(t *testing.T) {
	three := startThreeBrokers(t)
	honest, padded, grant := three.withoutErin()
	three.publishAll(honest)
	padded.appendNewerRules()
	padded.publish(three.dirs["b2"], three.logs["b2"])
	for _, words := range [][]string{{"audit", "verify"}, {"audit", "show", string(grant)}} {
		if out, stderr, code := three.user("frank").Run(words...); code != 1 || !strings.Contains(stderr, "FAILED") {
			t.Errorf("%v: exit %d\n%s%s", words, code, out, stderr)
		}
	}
}

func TestCLIAsksForUpgradeIfPolicyFormatIsNewer(t *testing.T) {
	g := newClosedGrant(t)
	_, fields, _ := bytes.Cut(g.revise(g.chain, func(*policy.Document) {}).Payload, []byte(","))
	payload := fmt.Appendf(nil, `{"v":%d,"new_setting":true,%s`, policy.Version+1, fields)
	newer, err := statement.SignPayload(statement.KindPolicy, payload, g.signer(g.keys["dave"]))
	g.must(err)
	g.laterPolicies = []statement.Proof{newer}
	for _, words := range append(everyReader(t, "g-aaaaaaaa"), []string{"status"}) {
		wantTooOld(t, g.frank, 3, words...)
	}
}

func TestCLIAsksForUpgradeIfEvidenceFormatIsNewer(t *testing.T) {
	g := newClosedGrant(t)
	dir := g.writeEvidence(t)
	path := filepath.Join(dir, "manifest.json")
	manifest, err := os.ReadFile(path)
	g.must(err)
	manifest = regexp.MustCompile(`"format": ?\d+`).ReplaceAll(manifest, []byte(`"format":99`))
	signed, err := statement.SignPayload(evidence.Kind, manifest, g.signer(g.keys["frank"]))
	g.must(err)
	g.must(os.WriteFile(path, manifest, 0o600))
	g.must(os.WriteFile(filepath.Join(dir, "manifest.sig"), pem.EncodeToMemory(&pem.Block{Type: "SSH SIGNATURE", Bytes: signed.Signatures[0]}), 0o600))

	wantTooOld(t, g.frank, 1, "audit", "evidence", "verify", dir, "--deployment", g.chain.Deployment().String())
	wantTooOld(t, g.frank, 1, "audit", "evidence", "play", dir, "--list", "--deployment", g.chain.Deployment().String())
}

func TestRestoringANewerBackupAsksForAnUpgrade(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	log := s.newAuditLog()
	log.appendNewerRules()
	file, identity := log.backup(t.TempDir(), log.checkpoint())
	out, stderr, code := s.user("dave").Run("cluster", "restore", file, "--identity", identity, "--why", "a drill", "--yes",
		"--out", file+".restore")
	if code != 1 || !strings.Contains(stderr, "try: upgrade pim-ssh") || anyVerdict.MatchString(out+stderr) {
		t.Errorf("exit %d\n%s%s", code, out, stderr)
	}
}
