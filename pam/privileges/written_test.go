package privileges

import (
	"os"
	"strings"
	"testing"

	"pim-ssh/pam/enforce/configfiles"
)

func TestFilesWrittenForPolicyRevisionAreNotReportedAsChanges(t *testing.T) {
	const alice, bob = configfiles.OwnKeysDir + "/alice", configfiles.OwnKeysDir + "/bob"
	revision := map[string]string{configfiles.SSHDDropIn: "new\n", alice: "key\n"}
	for want, holder := range map[string]func(Machine){
		"":                                   func(Machine) {},
		"changed: " + configfiles.SSHDDropIn: func(m Machine) { writeFile(t, m, configfiles.SSHDDropIn, "new\nmore\n", 0o644) },
		"removed: " + configfiles.SSHDDropIn: func(m Machine) { _ = os.Remove(m.path(configfiles.SSHDDropIn)) },
		"planted: " + alice:                  func(m Machine) { writeFile(t, m, alice, "key\n", 0o666) },
		"changed: " + bob:                    func(m Machine) { writeFile(t, m, bob, "another\n", 0o644) },
	} {
		m := testMachine(t)
		writeFile(t, m, configfiles.SSHDDropIn, "old\n", 0o644)
		writeFile(t, m, bob, "key\n", 0o644)
		before := takeSnapshot(t, m)
		for path, text := range revision {
			writeFile(t, m, path, text, 0o644)
		}
		if err := os.Remove(m.path(bob)); err != nil {
			t.Fatal(err)
		}
		holder(m)
		after := takeSnapshot(t, m)
		got := lines(Scan{Snapshot: after, Written: after.AsWritten(revision)}.Since(before))
		if len(got) != min(len(want), 1) || !strings.HasPrefix(strings.Join(got, ""), want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
