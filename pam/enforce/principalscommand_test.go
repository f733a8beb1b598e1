//go:build root

package enforce

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system/sshd"
)

// The real sshd reads our drop-in beside the administrator's commands, as with Google's OS Login.
func TestOurSSHDMatchBlocksOverrideGlobalKeyAndPrincipalCommands(t *testing.T) {
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	config := filepath.Join(dir, "config")
	ours := filepath.Join(dir, "ours")
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	plan := configfiles.Plan{Platform: configfiles.Debian(), GrantOnly: []statement.Account{"root"}, OwnLogins: true,
		Breakglass: &policy.Breakglass{Needed: 2}}
	if err := os.WriteFile(ours, []byte(plan.SSHD()), 0o600); err != nil {
		t.Fatal(err)
	}
	const (
		principals = "AuthorizedPrincipalsCommand /bin/principals %u\nAuthorizedPrincipalsCommandUser root\n"
		keys       = "AuthorizedKeysCommand /bin/keys\nAuthorizedKeysCommandUser root\n"
	)
	include := "Include " + ours + "\n"
	server := sshd.Server{SSH: plan.Platform.SSH, Args: []string{"-f", config}}
	for _, text := range []string{include + principals, principals + include, include + principals + keys, principals + keys + include} {
		if err := os.WriteFile(config, []byte("HostKey "+key+"\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
		for account, settings := range map[string][]configfiles.Setting{"root": plan.GrantOnlySettings(),
			"breakglass": plan.CustodianSettings(), "alice": plan.CertificateSettings()} {
			have, err := server.Settings(t.Context(), account, sshd.Remote())
			if err != nil {
				t.Fatal(err)
			}
			for _, want := range settings {
				isCommand := want.Keyword == "AuthorizedPrincipalsCommand" || want.Keyword == "AuthorizedKeysCommand"
				if got := have.Get(want.Keyword); isCommand && !sshd.SameValue(got, want.Value) {
					t.Errorf("%s for %s is %q, not %q, with:\n%s", want.Keyword, account, got, want.Value, text)
				}
			}
		}
	}
}
