//go:build root

package doctor

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system/sshd"
)

// The real sshd reads each configuration. It refuses root if it does so from every origin.
func TestSSHDSettingsThatLockOutRoleAccountAreReported(t *testing.T) {
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	config := filepath.Join(dir, "config")
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	p := checkerOf(configfiles.Plan{CAs: []statement.Key{"ssh-ed25519 AAAA"}, GrantKeys: statement.Ed25519})
	for text, want := range map[string]string{
		"":                                     "",
		"AllowUsers alice r*@10.*":             "",
		"DenyUsers root@far\nAllowGroups r??t": "",
		"AllowUsers alice":                     "AllowUsers",
		"AllowUsers alice root@127.0.0.1":      "AllowUsers",
		"DenyUsers alice root@*":               "DenyUsers root@*",
		"AllowGroups sshusers":                 "AllowGroups",
		"DenyGroups x ro*":                     "DenyGroups ro*",
		"ForceCommand /usr/sbin/nologin":       "ForceCommand",
		"MaxSessions 0":                        "MaxSessions",
		"RevokedKeys /no/such/file":            "RevokedKeys",
		"CASignatureAlgorithms rsa-sha2-512":   "CASignatureAlgorithms",
		"PubkeyAcceptedAlgorithms ssh-ed25519": "PubkeyAcceptedAlgorithms",

		"Match User root\nDenyUsers alice\nMatch Address *\nDenyUsers root":   "DenyUsers root",
		"Match User root\nAllowUsers alice\nMatch Address *\nAllowUsers root": "",
		"Match Address *,!127.0.0.1\nDenyUsers *":                             "DenyUsers *",
		"Match Address *,!192.168.7.0/24\nDenyUsers *":                        "",
		"Match Address *,!192.168.*\nDenyUsers *":                             "",
		"Match Address *,!192.168.7.7/32\nDenyUsers *":                        "",
		"AllowUsers alice\nMatch Host *.corp.example\nAllowUsers root":        "",
	} {
		if err := os.WriteFile(config, []byte("HostKey "+key+"\n"+text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		got := p.refusalByAll(t.Context(), []sshd.Server{{SSH: configfiles.Debian().SSH, Args: []string{"-f", config}}}, "root",
			groupsOf(t.Context(), "root")).why
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
