package openssh

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Naming the grant's key turns off ssh's default key files. The names are those of OpenSSH 10.7.
func TestLoginToOwnAccountStillOffersEveryDefaultKeyFile(t *testing.T) {
	home := t.TempDir()
	a := attempt{Connection: &cli.Connection{Env: &cli.Env{Getenv: func(string) string { return home }}}}
	id := identity{account: "alice", key: "grant",
		grant: &broker.Grant{Scope: broker.Scope{Account: "alice", OwnAccount: policy.OwnAccountOpen}}}

	for _, name := range []string{"id_mldsa44_ed25519", "id_mldsa87_p384", "id_ecdsa384_sk", "id_ecdsa_sk", "id_ecdsa",
		"id_ed25519_sk", "id_ed25519", "id_rsa"} {
		path := filepath.Join(home, ".ssh", name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		if !slices.Contains(a.offer(id), "IdentityFile "+quotePath(path)) {
			t.Errorf("%s is not offered", name)
		}
	}
}
