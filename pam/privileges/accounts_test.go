package privileges

import (
	"os"
	"testing"
)

func TestMadeAccountIsResidueOnlyIfItGivesSomething(t *testing.T) {
	for _, c := range []struct {
		uid, password, members string
		differences            int
	}{{"2010000007", "*", "", 0}, {"2010000007", "$6$a$b", "", 1}, {"2010000007", "*", "alice", 2}, {"0", "*", "", 4}} {
		m := testMachine(t)
		before := takeSnapshot(t, m)
		writeFile(t, m, "/etc/pim-ssh-accounts/"+c.uid, "", 0o600)
		for path, line := range map[string]string{"/etc/passwd": "zoe:x:" + c.uid + ":" + c.uid + "::/home/zoe:/bin/bash\n",
			"/etc/shadow": "zoe:" + c.password + ":19000::::::\n", "/etc/group": "zoe:x:" + c.uid + ":" + c.members + "\n",
			"/etc/gshadow": "zoe:!::" + c.members + "\n"} {
			text, _ := os.ReadFile(m.path(path))
			writeFile(t, m, path, string(text)+line, 0o644)
		}
		if got := Diff(before, takeSnapshot(t, m)); len(got) != c.differences {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
