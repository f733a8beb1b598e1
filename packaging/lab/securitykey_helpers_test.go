//go:build lab

package lab

import (
	"path/filepath"
	"testing"
)

// securityKeyPIN is the PIN of the software security key in testdata/softkey.c.
const securityKeyPIN = "1234"

// plugInSecurityKeys installs a software security key on desk, so that the real ssh-keygen can create security keys and
// sign with them.
func (l fullLab) plugInSecurityKeys(t *testing.T) {
	t.Helper()
	provider := filepath.Join(t.TempDir(), "softkey.so")
	tool(t, "cc", "-shared", "-fPIC", "-o", provider, "testdata/softkey.c", "-lcrypto")
	l.Put(t, "desk", "/usr/local/lib/softkey.so", 0o644, read(t, provider))
	l.Put(t, "desk", "/usr/local/bin/ssh-keygen", 0o755,
		[]byte("#!/bin/sh\nSSH_SK_PROVIDER=/usr/local/lib/softkey.so exec /usr/bin/ssh-keygen \"$@\"\n"))
}
