package sshd

import (
	"os"
	"path/filepath"
	"testing"
)

func TestSSHDNeedsDNSOnlyIfItsListenAddressIsAHostName(t *testing.T) {
	config := filepath.Join(t.TempDir(), "sshd_config")
	for value, want := range map[string]bool{
		"0.0.0.0": false, "::": false, "10.1.2.3:22": false, "[fe80::1%eth0]:ssh": false, "[::1]": false,
		"10.1.2.3 rdomain mgmt": false, "localhost:22": false, "": false,
		"db1": true, "db1.corp.example:22": true, `"db1" rdomain mgmt`: true,
	} {
		if err := os.WriteFile(config, []byte("Banner db1\nListenAddress "+value+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := (Server{Args: []string{"-f", config}}).NeedsResolver(); got != want {
			t.Errorf("ListenAddress %s: %v", value, got)
		}
	}
}
