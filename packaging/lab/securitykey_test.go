//go:build lab

package lab

import (
	"path/filepath"
	"testing"
)

// securityKeyPIN is that of testdata/softkey.c.
const securityKeyPIN = "1234"

// plugInSecurityKeys lets the real ssh-keygen on desk create security keys and sign with them.
func (l fullLab) plugInSecurityKeys(t *testing.T) {
	t.Helper()
	provider := filepath.Join(t.TempDir(), "softkey.so")
	tool(t, "cc", "-shared", "-fPIC", "-o", provider, "testdata/softkey.c", "-lcrypto")
	l.Put(t, "desk", "/usr/local/lib/softkey.so", 0o644, read(t, provider))
	l.Put(t, "desk", "/usr/local/bin/ssh-keygen", 0o755,
		[]byte("#!/bin/sh\nSSH_SK_PROVIDER=/usr/local/lib/softkey.so exec /usr/bin/ssh-keygen \"$@\"\n"))
}
