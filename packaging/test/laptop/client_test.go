package laptop

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"pim-ssh/packaging/test/testcache"
)

// enterNewHome gives the test an empty home directory and working directory, and puts our programs on its PATH.
func enterNewHome(t *testing.T) {
	programs, err := testcache.Programs()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", programs+string(filepath.ListSeparator)+os.Getenv("PATH"))
	t.Chdir(t.TempDir())
	// Use a separate directory for each, so that no path is abbreviated with ~, which ssh may expand to the real home.
	for _, name := range []string{"HOME", "XDG_RUNTIME_DIR", "USERPROFILE", "APPDATA", "LOCALAPPDATA"} {
		t.Setenv(name, t.TempDir())
	}
	for _, name := range []string{"XDG_CONFIG_HOME", "XDG_STATE_HOME", "SSH_AUTH_SOCK", "PIM_SSH_CONFIG", "PIM_SSH_PROFILE"} {
		t.Setenv(name, "")
	}
}

// run runs a command line and returns its output. The test fails if the command does.
func run(t *testing.T, command string) string {
	t.Helper()
	words := strings.Fields(command)
	out, err := exec.Command(words[0], words[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return string(out)
}

// smallPolicy is a template for policy.yaml. The test replaces each $variable with a new public key.
const smallPolicy = `version: 1
people: {dave: {keys: ["$dave"]}}
stewards: {threshold: 1, people: [dave]}
operators: [dave]
auditors: [dave]
brokers: {b1: {address: "127.0.0.1:1", identity: "$identity", ca: "$ca", log: "$log"}}
roles:
  root: {hosts: any, accounts: [root], eligible: [dave], approvals: none, plain_key: true, longest: 1h}
`

// No broker runs on Windows, so these are the commands that need none.
func TestClientCommandsThatNeedNoBrokerWorkOnThisOS(t *testing.T) {
	enterNewHome(t)
	if runtime.GOOS == "windows" { // ssh refuses keys and configuration files that inherit this entry
		run(t, "icacls .. /grant *S-1-1-0:(OI)(CI)M")
	}
	policy := os.Expand(smallPolicy, func(name string) string {
		run(t, "pim-ssh breakglass keygen --no-passphrase --key-type ed25519 "+name)
		key, err := os.ReadFile(name + ".pub")
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(key))
	})
	if err := os.WriteFile("policy.yaml", []byte(policy), 0o600); err != nil {
		t.Fatal(err)
	}

	run(t, "ssh-keygen -y -f dave")
	run(t, "pim-ssh policy sign policy.yaml --first --yes --person dave --key ./dave --out chain")
	run(t, "pim-ssh login --no-sso chain --key ./dave")
	if out := run(t, "pim-ssh login --setup --no-sso"); strings.Contains(out, "the ssh in your PATH does not read") {
		t.Errorf("ssh does not follow the Include:\n%s", out)
	}
	run(t, "pim-ssh account logout")
}
