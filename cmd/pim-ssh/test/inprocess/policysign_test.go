package inprocess

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
)

// The file that dave is to sign was begun by mallory, who is no steward.
func TestPolicySignRefusesFileSignedByNonSteward(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	dave := s.user("dave")
	partial, err := client.FormatChainFile(append(s.chain.Proofs(), s.revisionSignedByMallory()))
	s.must(err)
	path := filepath.Join(dave.Dir, "chain.partial")
	s.must(os.WriteFile(path, partial, 0o600))
	_, stderr, code := dave.Run("policy", "sign", path, "--yes")
	if code != 3 || !strings.Contains(stderr, "does not belong to a steward") {
		t.Errorf("exit %d\n%s", code, stderr)
	}
	if _, err := os.Stat(filepath.Join(dave.Dir, "chain")); err == nil {
		if data, _ := os.ReadFile(filepath.Join(dave.Dir, "chain")); strings.Count(string(data), "\n") > 1 {
			t.Error("it was signed")
		}
	}
}

// The file follows another deployment than the one that was joined.
func TestPolicySignRefusesAnotherDeployment(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	other := newDeployment(t, "127.0.0.1:1")
	other.keys["dave"] = s.keys["dave"]
	dave := s.user("dave")
	proof, err := statement.SignPayload(statement.KindPolicy, other.nextPayload(other.chain), s.signer(s.keys["dave"]))
	s.must(err)
	partial, err := client.FormatChainFile(append(other.chain.Proofs(), proof))
	s.must(err)
	path := filepath.Join(dave.Dir, "chain.partial")
	s.must(os.WriteFile(path, partial, 0o600))
	if _, stderr, code := dave.Run("policy", "sign", path, "--yes"); code != 3 {
		t.Errorf("exit %d\n%s", code, stderr)
	}
}
