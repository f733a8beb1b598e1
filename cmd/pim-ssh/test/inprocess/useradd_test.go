package inprocess

import (
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/cmd/pim-ssh/test/clitest"
)

func TestUserAddFailsIfItCannotCheckWhetherTheKeyIsBlocked(t *testing.T) {
	t.Parallel()
	p := startProxiedBroker(t)
	keyFile := filepath.Join(t.TempDir(), "hana.pub")
	p.must(os.WriteFile(keyFile, []byte(clitest.PublicKey(t, clitest.NewKey(t))+"\n"), 0o600))

	p.configure(p.identity, map[string]any{"/v1/blocked-keys": "not a list of keys"})
	p.want(p.dave, 1, "hana is added, but it is unknown whether their key is blocked",
		"user", "add", "hana", "--keys", keyFile, "--policy", p.policyFile, "--yes")
	p.want(p.dave, 0, "", "user", "show", "hana")
}
