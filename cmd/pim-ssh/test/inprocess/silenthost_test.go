package inprocess

import (
	"strings"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

func TestStandingPrivilegeCheckFailsIfAHostHasNotReportedRecently(t *testing.T) {
	o := startHostileBroker(t, realIdentity)
	frank := o.user("frank")
	for hours, isSilent := range map[statement.Seconds]bool{25: false, 27: true} { // host_silent's default is 26
		head := o.head("dave", statement.KindReport)
		head.Person = ""
		head.Host = "db1"
		head.Created = head.Created.Add(-hours * 3600)
		privileges := statement.Report{Head: head, Sequence: 1, What: statement.HostPrivileges, Service: "pim-hostd", At: head.Created}
		readiness := statement.Report{Head: head, Sequence: 2, What: statement.HostReady, Service: "pim-hostd", At: head.Created,
			Mode: statement.Enforcing, Version: "0.5.0"}
		o.standing = []api.HostReport{
			{Host: "db1", StandingPrivilege: new(o.sign(privileges, o.machines["db1"])), Readiness: new(o.sign(readiness, o.machines["db1"]))},
			{Host: "web1", StandingPrivilege: o.report("web1", o.machines["web1"], statement.Report{What: statement.HostPrivileges})},
		}
		_, stderr, code := frank.Run("audit", "standing", "--check")
		if (code != 0) != isSilent {
			t.Errorf("after %d hours: exit %d\n%s", hours, code, stderr)
		}
		mode := "enforcing as last reported at " + head.Created.String()
		for _, text := range []string{"1 host without a valid, recent report", mode} {
			if strings.Contains(stderr, text) != isSilent {
				t.Errorf("after %d hours, %q should be shown: %t\n%s", hours, text, isSilent, stderr)
			}
		}
		o.standing = o.standing[:1]
		if out, _, _ := frank.Run("host", "show", "db1"); !strings.Contains(out, mode) { // no broker sees it
			t.Errorf("host show lacks %q:\n%s", mode, out)
		}
	}
}
