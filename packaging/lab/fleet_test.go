//go:build lab && slow

package lab

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
)

// The commands of packaging/ansible/README.md take two hosts from standing root to grants, and their jobs go on.
func TestAnsibleAndPolicyDraftMoveHostsFromStandingRootToGrants(t *testing.T) {
	labtest.InstallTrees(t)
	parallelFirst(t)
	s := fullLab{labtest.Up(t, "--bare", "--trixie", "b1", "--trixie", "db1", "--trixie", "web1", "--off", "desk")}
	c := newController(t, s.Lab, slices.Collect(maps.Values(packages(t)))...)
	wantEarlyRefusals(t, c)
	c.wantSays(t, true, play+" --check --diff", "is unknown until pim-ssh-host")
	wantUntouched(t, s.Lab)
	holdLock(t, s.Lab, "b1", lockFile("/var/lib/dpkg/lock-frontend"))
	holdLock(t, s.Lab, "db1", lockFile("/var/lib/dpkg/lock"))
	holdLock(t, s.Lab, "web1", lockFile("/var/cache/apt/archives/lock"))
	c.wantSays(t, false, play+" -l b1 -e pim_ssh_lock_timeout=0", "held by process", "raise pim_ssh_lock_timeout")
	readme := string(read(t, "../ansible/README.md"))
	for i, line := range regexp.MustCompile(`(?m)^    \S.*`).FindAllString(readme, -1) {
		if strings.Contains(line, "pim-ssh request") {
			wantJobsAndNoStandingRoot(t, s)
		}
		if strings.Contains(line, "bootstrap=true") {
			c.wantSays(t, true, quickly+strings.TrimSpace(line)+" --check", "would bootstrap")
		}
		if i > 0 {
			line = quickly + line
		}
		c.mustRun(t, line)
	}
	c.wantSecondRunUnchanged(t, s)
	policy := c.mustRun(t, "cat draft/policy.yaml")
	for _, want := range []string{"ops: [alice, bob, dave]", "{as: postgres, commands:", "login-root:",
		"cannot express the restriction hosts elsewhere", "cannot express the restriction noexec"} {
		if !strings.Contains(policy, want) || strings.Contains(policy, "[mallory]") {
			t.Fatalf("want %q, and no role for mallory:\n%s", want, policy)
		}
	}
}

// wantEarlyRefusals runs the playbook on new machines with bad inventories and settings. It checks that each is refused
// before any package is copied.
func wantEarlyRefusals(t *testing.T, c controller) {
	t.Helper()
	const hosts = "[pim_ssh_hosts]\n"
	for _, row := range []struct {
		inventory, flags string
		says             []string
	}{
		{hosts + "db1", "-e pim_ssh_mode=enforce", []string{"must observe before it enforces"}},
		{hosts + "db1", "-e pim_ssh_mode=observe", []string{"tokens/db1.token is missing"}},
		{hosts + "db1", "-e pim_ssh_files=other/in", []string{"other/in is part of the inventory", "must have exactly one pim-ssh-host_*_"}},
		{hosts + "WEB_01\n10.0.0.5\nweb-\nx pim_ssh_host_name=db1\ndb1\n[all:vars]\nansible_host=db1", "", []string{
			"cannot be named WEB_01", "cannot be named 10.0.0.5", "cannot be named web-", "x and db1 would share the name db1"}},
		{"[pim_ssh_brokers]\n10.0.0.1\nB_1 pim_ssh_broker_name=one\nb.east\nb.west\n[all:vars]\nansible_host=b1",
			"-e pim_ssh_bootstrap=true", []string{"cannot be named 10.0.0.1", "cannot have the address B_1:7443",
				"b.east and b.west would share the name b", "chain is missing"}},
	} {
		out := c.wantSays(t, false, "mkdir -p other; echo '"+row.inventory+"' >other/hosts; ansible-playbook -i other site.yml "+
			row.flags, row.says...)
		if strings.Contains(out, "Copy the packages") {
			t.Errorf("refused late:\n%s", out)
		}
	}
}

func wantJobsAndNoStandingRoot(t *testing.T, s fullLab) {
	t.Helper()
	for _, host := range bothHosts {
		s.ExecAs(t, host, "backup", "sudo", "-n", "tar", "-cf", "/dev/null", "/etc/shadow").Want(t, 0)
		s.ExecAs(t, host, "nagios", "sudo", "-n", "wc", "-l", "/etc/shadow").Want(t, 0)
		for _, account := range []string{"alice", "ansible", "backup"} {
			s.ExecAs(t, host, account, "sudo", "-n", "id").Refused(t)
		}
	}
}
