//go:build root

package doctor

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system/sshd"
)

func TestSSHDConfigThatRefusesEveryPersonalAccountIsReported(t *testing.T) {
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	config := filepath.Join(dir, "config")
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	p := checkerOf(configfiles.Plan{CAs: []statement.Key{"ssh-ed25519 AAAA"}, GrantKeys: statement.Ed25519})
	listed := []statement.Account{"daemon", "not-made-yet", "root"}
	for _, c := range []struct {
		text    string
		holders ownHolders
		where   string
	}{
		{"", ownHolders{listed: listed, areMade: true, inDirectory: true}, ""},
		{"AllowGroups root", ownHolders{listed: listed}, ""},
		{"AllowUsers admin", ownHolders{listed: listed}, "sshd"},
		{"AuthenticationMethods password", ownHolders{listed: listed}, "sshd"},
		{"AllowGroups root", ownHolders{listed: listed, areMade: true}, finding.MadeAccounts},
		{"AllowGroups staff", ownHolders{listed: listed, inDirectory: true}, ""},
		{"AllowGroups staff", ownHolders{inDirectory: true, areMade: true}, finding.MadeAccounts},
		{"AllowGroups staff", ownHolders{inDirectory: true, areMade: true, groups: []string{"staff"}}, ""},
	} {
		if err := os.WriteFile(config, []byte("HostKey "+key+"\n"+c.text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		got := p.ownRefusals(t.Context(), []sshd.Server{{SSH: configfiles.Debian().SSH, Args: []string{"-f", config}}}, c.holders, nil)
		if len(got) != min(len(c.where), 1) || (len(got) > 0 && got[0].Where != c.where) {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
