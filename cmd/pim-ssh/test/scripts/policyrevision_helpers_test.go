package scripts

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// revise implements "revise FILE". It appends FILE, which usually holds roles, to the broker's initial policy, and
// publishes the result as the steward dave. The script's current user does not change.
//
// In FILE, @3d@ is replaced by the time three days from now (any number works), and @hook@ by the settings of the server
// that the hook command started.
func (s *script) revise(ts *testscript.TestScript, _ bool, args []string) {
	before, err := os.ReadFile(filepath.Join(s.work, "dev", "policy.yaml"))
	ts.Check(err)
	roles := regexp.MustCompile(`@([0-9]+)d@`).ReplaceAllStringFunc(ts.ReadFile(args[0]), func(in string) string {
		days, err := strconv.Atoi(strings.Trim(in, "@d"))
		ts.Check(err)
		return time.Now().UTC().AddDate(0, 0, days).Format(time.RFC3339)
	})
	roles = strings.ReplaceAll(roles, "@hook@", ts.Getenv("HOOK"))
	before = s.withSecurityKeys(ts, before)
	revised := filepath.Join(s.work, "revised.yaml")
	ts.Check(os.WriteFile(revised, append(before, roles...), 0o600))
	environment := map[string]string{"SSH_AUTH_SOCK": ts.Getenv("SSH_AUTH_SOCK")}
	for key := range clitest.UserEnvironment("") {
		environment[key] = ts.Getenv(key)
	}
	s.as(ts, false, []string{"dave"})
	ts.Check(ts.Exec("pim-ssh", "policy", "sign", revised, "--yes", "--if-revision", s.newestRevision(ts),
		"--out", filepath.Join(s.work, "revised.chain")))
	ts.Check(ts.Exec("pim-ssh", "policy", "propose", filepath.Join(s.work, "revised.chain")))
	for key, value := range environment {
		ts.Setenv(key, value)
	}
}

// newestRevision returns the number for --if-revision, which lets a file replace whatever was published before.
func (s *script) newestRevision(ts *testscript.TestScript) string {
	ts.Check(ts.Exec("pim-ssh", "policy", "show", "--replace", "--out", filepath.Join(s.work, "dev", "shown.yaml")))
	return strings.TrimSpace(ts.ReadFile("stdout"))
}

// withSecurityKeys returns the policy with a simulated security key added for alice, bob, carol, erin and gwen.
func (s *script) withSecurityKeys(ts *testscript.TestScript, policy []byte) []byte {
	listed := regexp.MustCompile(`(?m)^  (alice|erin|bob|carol|gwen): \{keys: \["([^"]*)"\]\}$`)
	return listed.ReplaceAllFunc(policy, func(line []byte) []byte {
		person := string(listed.FindSubmatch(line)[1])
		public, err := statement.KeyOf(signtest.SecurityEd25519(person).PublicKey())
		ts.Check(err)
		return bytes.Replace(line, []byte(`"]}`), []byte(`", "`+string(public)+`"]}`), 1)
	})
}
