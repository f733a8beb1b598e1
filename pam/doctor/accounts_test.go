package doctor

import (
	"strings"
	"testing"
)

func TestLoginsThatTheHostRefuses(t *testing.T) {
	const passwd, today = "pg:x:9:9::/:/bin/sh", 100
	for _, c := range []struct{ passwd, shadow, sshd, want string }{
		{passwd, "", "", ""},
		{passwd, "pg:*:40:0:60:7::101:", "allowusers a\nallowusers p*@10.*\ndenyusers pg@far\nallowgroups db", ""},
		{"", "", "", "does not exist"},
		{"PG:x:9:9::/:/bin/sh", "", "", "spells it PG"},
		{"pg:x:9:9::/:/usr/sbin/nologin", "", "", "its shell"},
		{passwd, "pg:*:39:0:60:7:::", "", "password has expired"},
		{passwd, "pg:*:0::::::", "", "password has expired"},
		{passwd, "pg:*::::::100:", "", "account has expired"},
		{passwd, "", "allowusers alice", "AllowUsers"},
		{passwd, "", "allowgroups sshusers", "AllowGroups"},
		{passwd, "", "allowgroups pg\ndenygroups d?", "DenyGroups"},
	} {
		why, _ := login{"pg", c.passwd, c.shadow, []string{"pg", "db"}, c.sshd}.refusal(today)
		if !strings.Contains(why, c.want) || (why == "") != (c.want == "") {
			t.Errorf("%+v: %q", c, why)
		}
	}
}
