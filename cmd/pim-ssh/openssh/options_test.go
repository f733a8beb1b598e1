package openssh

import (
	"strings"
	"testing"
)

func TestSSHArgumentsAreReorderedToPutTheDestinationFirst(t *testing.T) {
	for typed, want := range map[string]string{
		"status -o json":                        "status -o json",
		"ssh":                                   "ssh",
		"ssh --help":                            "ssh --help",
		"ssh root@db1 -v ls -l x":               "ssh root@db1 -v ls -l x",
		"ssh -q -o json --output text db1":      "ssh -q -o json --output text db1",
		"ssh -l root db1 rsync --server -logD":  "ssh root@db1 -l root rsync --server -logD",
		"ssh -o SendEnv=A -p22 git@db1 upload":  "ssh git@db1 -o SendEnv=A -p22 upload",
		`ssh -tt -o User="root" --no-input db1`: `ssh --no-input root@db1 -tt -o User="root"`,
		"ssh -vlroot postgres@db1":              "ssh root@db1 -vlroot",
		"ssh -o UserKnownHostsFile=x -- db1 ls": "ssh -- db1 -o UserKnownHostsFile=x ls",
		"ssh -- db1 -t top":                     "ssh -- db1 -t top",
		"--no-input ssh -l root db1":            "--no-input ssh root@db1 -l root",
		"ssh -- -oProxyCommand=x db1":           "ssh -- -oProxyCommand=x db1",
		"ssh -l root":                           "ssh",
	} {
		if got := strings.Join(MoveHostFirst(strings.Fields(typed)), " "); got != want {
			t.Errorf("%s: got %q, want %q", typed, got, want)
		}
	}
}
