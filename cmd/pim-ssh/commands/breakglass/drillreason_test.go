package breakglass

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestBreakGlassDrillExplainsWhySudoFailed(t *testing.T) {
	const closed = "bash: line 1: /usr/bin/sudo: Permission denied"
	const noNewPrivileges = `sudo: The "no new privileges" flag is set, which prevents sudo from running as root.`
	const advice = "sudo: If sudo is running in a container, you may need to adjust the container configuration to disable the flag."
	const statistics = "Transferred: sent 4096, received 3512 bytes, in 0.1 seconds\r\nBytes per second: sent 40960.0, received 35120.0\r\n"
	dir := t.TempDir()
	const ssh = "#!/bin/sh\ncase $* in *is-active*) echo inactive;; esac\nprintf %s \"$PRINTED\" >&2\nexit 1\n"
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(ssh), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	a := custodianAgent{dir: dir, identities: map[policy.CustodianName]string{"c1": "c1"}}
	a.kit.Needed = 1
	a.kit.Custodians = map[policy.CustodianName]statement.Key{"c1": ""}
	for printed, want := range map[string]string{closed: closed, noNewPrivileges + "\n" + advice: noNewPrivileges} {
		t.Setenv("PRINTED", "Authenticated to db1 using \"publickey\".\r\n"+printed+"\n"+statistics)
		got := append(a.drill(t.Context(), "db1"), a.withoutAgent(t.Context(), "db1")...)
		if !slices.Equal(got, []string{"first login: " + want, "second login: " + want}) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
