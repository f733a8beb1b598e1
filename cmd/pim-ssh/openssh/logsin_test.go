package openssh

import (
	"strings"
	"testing"
)

func TestSSHConfigDumpAndControlCommandsAreNotTreatedAsLogins(t *testing.T) {
	for line, want := range map[string]bool{
		"db1": true, "-v db1 id -G": true, "-l G db1": true, "-lG db1": true, "-i -G db1": true, "db1 -- -G": true, "-p": true,
		"-G db1": false, "-TG db1": false, "db1 -G": false, "-p 22 db1 -vG": false, "-O check db1": false,
	} {
		if got := logsIn(strings.Fields(line)); got != want {
			t.Errorf("ssh %s: logs in = %v", line, got)
		}
	}
}
