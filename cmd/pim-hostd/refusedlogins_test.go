package main

import (
	"errors"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A custodian's key that is used alone must be reported. Successful entries are reported elsewhere.
func TestRefusedBreakGlassLoginIsReportedWithKeysUsed(t *testing.T) {
	const journal = `Accepted key ED25519 SHA256:one found at /etc/ssh/pim-ssh-breakglass:3
Failed publickey for breakglass from 192.0.2.7 port 47552 ssh2: ED25519 SHA256:other
Partial publickey for breakglass from 192.0.2.7 port 47552 ssh2: ED25519 SHA256:one
Partial publickey for breakglass from 192.0.2.8 port 1 ssh2: ED25519 SHA256:one
Accepted publickey for breakglass from 192.0.2.8 port 1 ssh2: ED25519 SHA256:two
Connection closed by authenticating user breakglass 192.0.2.7 port 47552 [preauth]
Connection closed by authenticating user alice 192.0.2.7 port 47553 [preauth]
Connection closed by invalid user breakglass 192.0.2.1 port 1 192.0.2.9 port 2 [preauth]
Disconnected from user breakglass 192.0.2.8 port 1
`
	want := []string{"break-glass login from 192.0.2.7 without enough keys; accepted ED25519 SHA256:one; rejected " +
		"ED25519 SHA256:other"}
	if diff := cmp.Diff(want, new(refusedLogins).parse(journal)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A custodian's key must also be reported if sshd ends the connection after too many other keys, or after its timeout.
func TestBreakGlassLoginCutOffBySSHDIsStillReported(t *testing.T) {
	const taken = "Partial publickey for breakglass from 192.0.2.7 port 40322 ssh2: ED25519 SHA256:one\n"
	want := []string{"break-glass login from 192.0.2.7 without enough keys; accepted ED25519 SHA256:one"}
	var r refusedLogins
	if got := r.parse(taken); len(got) > 0 {
		t.Errorf("while it goes on: %q", got)
	}
	const cut = "Disconnecting authenticating user breakglass 192.0.2.7 port 40322: Too many authentication failures " +
		"[preauth]\n"
	if diff := cmp.Diff(want, r.parse(cut)); diff != "" {
		t.Errorf("cut off (-want +got):\n%s", diff)
	}
	got := r.parse(taken)
	for range maxReads {
		got = append(got, r.parse("")...)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("without an end (-want +got):\n%s", diff)
	}
	if got := r.parse(""); len(got) > 0 {
		t.Errorf("again: %q", got)
	}
}

// journalctl is left out only while the header of each journal is known, and the same.
func TestNewJournalEntriesAreDetectedFromJournalFileHeaders(t *testing.T) {
	volatile := t.TempDir()
	persistent := t.TempDir()
	write := func(dir string, head []byte) string {
		t.Helper()
		if err := errors.Join(os.MkdirAll(dir+"/id", 0o700), os.WriteFile(dir+"/id/system.journal", head, 0o600)); err != nil {
			t.Fatal(err)
		}
		return journalHeads(volatile, persistent)
	}
	if heads := journalHeads(volatile, persistent); heads != "" {
		t.Errorf("without a journal: %q", heads)
	}
	const nEntries = 152 // its offset in the header
	head := make([]byte, 256)
	write(volatile, head)
	before := write(persistent, head)
	if before == "" || write(persistent, head) != before {
		t.Error("the same journals differ")
	}
	head[nEntries]++
	if write(persistent, head) == before {
		t.Error("one more entry is no change")
	}
	if heads := write(volatile, nil); heads != "" {
		t.Errorf("with a journal that is being made: %q", heads)
	}
}
