package main

import (
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/enforce/configfiles"
)

func TestListOfSudoCommandsThatWouldBeRefusedOmitsExemptOnes(t *testing.T) {
	f := proposal{plan: configfiles.Plan{Exempt: []configfiles.Exempt{{Account: "nagios", As: "root",
		Patterns: []policy.Pattern{"/bin/df *", "/sbin/smartctl -x /dev/*", "/bin/x sd[a-c]"}}}}}
	for command, want := range map[string]bool{"/bin/df": true, "/bin/df -h /var": true, "/bin/dfx": false,
		"/sbin/smartctl -x /dev/disk/1": true, "/sbin/smartctl -a /dev/sda": false, "/bin/x sdb": true, "/bin/x sdd": false} {
		if got := f.isExempt(sudoCommand{by: "nagios", as: "root", command: command}); got != want {
			t.Errorf("%s is exempt: %t", command, got)
		}
	}
	var out, warnings strings.Builder
	printExemptions(&out, &warnings, f.plan)
	if !strings.Contains(out.String(), "3 commands") || strings.Count(warnings.String(), "any file") != 2 {
		t.Errorf("%s%s", &out, &warnings)
	}
}
