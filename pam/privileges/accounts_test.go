package privileges

import (
	"os"
	"testing"
)

func TestAccountThatTheAgentCreatedIsReportedOnlyIfItGivesAccess(t *testing.T) {
	for _, c := range []struct {
		uid, password, members string
		differences            int
	}{{"2010000007", "*", "", 0}, {"2010000007", "$6$a$b", "", 1}, {"2010000007", "*", "alice", 2}, {"0", "*", "", 4},
		{"60001", "*", "", 0}} {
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

func TestOurServiceAccountsAreIgnoredOnlyIfTheyHaveNoPrivileges(t *testing.T) {
	for _, c := range []struct {
		file, line string
		want       bool
	}{
		{"/etc/passwd", "pim-uplink:x:990:990::/:/usr/sbin/nologin", true},
		{"/etc/passwd", "pim-uplink:x:990:990::/:/sbin/nologin", true},
		{"/etc/passwd", "pim-uplink:x:00:990::/:/sbin/nologin", false},
		{"/etc/passwd", "pim-uplink:x:4294967296:990::/:/sbin/nologin", false},
		{"/etc/passwd", "pim-uplink:x:990:0::/:/sbin/nologin", false},
		{"/etc/passwd", "pim-uplink:x:990:990::/:/bin/sh", false},
		{"/etc/passwd", "uplink:x:990:990::/:/sbin/nologin", false},
		{"/etc/shadow", "pim-uplink:!*:20000::::::", true},
		{"/etc/shadow", "pim-uplink::20000::::::", false},
		{"/etc/shadow", "pim-uplink:$6$a$b:20000::::::", false},
		{"/etc/group", "pim-uplink:x:990:", true},
		{"/etc/group", "pim-uplink:x:027:", false},
		{"/etc/group", "pim-uplink:x:990:mallory", false},
		{"/etc/gshadow", "pim-uplink:!*::", true},
		{"/etc/gshadow", "pim-uplink:!*:mallory:", false},
	} {
		m := testMachine(t)
		writeFile(t, m, c.file, c.line+"\n", 0o600)
		if got := len(m.ServiceLines()) == 1; got != c.want {
			t.Errorf("%s in %s: %v", c.line, c.file, got)
		}
	}
}
