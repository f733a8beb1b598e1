//go:build lab && slow

package lab

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// hostQuirks are unusual settings that cloud images and hardening leave on a host. finds is the finding with which
// enforce refuses one, or empty if it is harmless.
var hostQuirks = []struct{ setup, back, finds, says string }{
	{setup: appended(nsswitch, "sudoers: files sss"), finds: "sudoers_sources", says: "files sss"},
	{setup: edited("/etc/pam.d/common-account", "/pam_pim.so/d; /pam_unix.so/i account required pam_access.so")},
	{setup: edited("/etc/pam.d/su", "1i account sufficient pam_unix.so"), finds: "pam_ends_before_ours", says: "/su"},
	{setup: added("/etc/cron.allow", "postgres"), finds: "scheduler_allows", says: "lets postgres schedule"},
	{setup: `new /etc/systemd/system/ssh.service.d; mkdir /etc/systemd/system/ssh.service.d
		printf '%s\n' [Service] ExecStart= 'ExecStart=/usr/sbin/sshd -D -o "AuthorizedKeysCommand /bin/true %%u %%f" ` +
		`-o "AuthorizedKeysCommandUser nobody" $SSHD_OPTS' >/etc/systemd/system/ssh.service.d/ec2.conf
		systemctl daemon-reload` + restartSSHD,
		back: "rm -r /etc/systemd/system/ssh.service.d; systemctl daemon-reload" + restartSSHD},
}

// machineState is a shell script that prints the state outside /etc that doctor's trial of enforce must not change.
const machineState = `find /var/lib/pam /var/cache/debconf /var/lib/systemd/linger /run/pim-ssh/sshd* -printf '%p %T@\n'
	ls /var/lib/pim-ssh /var/lib/pim-ssh/host/enforce.json; grep -c trial /proc/1/mounts
	journalctl -q -o cat _PID=1 | grep -c ^Reload`

// doctorTriesEnforce checks that on a host in observe mode, one run of doctor reports everything that enforce would
// refuse. doctor must agree with enforce, and change nothing.
func (s *hostLab) doctorTriesEnforce(t *testing.T, host string) {
	refusals := func() []finding {
		etc := s.etc(t, host)
		state := s.root(t, host, machineState).Out
		found := parseDoctor(t, s.root(t, host, "pim-hostd doctor -o json")).Findings
		if diff := cmp.Diff(etc, s.etc(t, host)) + cmp.Diff(state, s.root(t, host, machineState).Out); diff != "" {
			t.Errorf("doctor changed the host:\n%s", diff)
		}
		return slices.DeleteFunc(found, func(f finding) bool { return slices.Contains(withoutBrokers, f.ID) })
	}
	var refused, harmless bypass
	for _, q := range hostQuirks {
		h := &refused
		if q.finds == "" {
			h = &harmless
		}
		h.setup = h.setup + q.setup + "\n"
		h.back = h.back + q.back + "\n"
	}
	const noAccount = "echo postgres >/root/hole.account" // a host in observe mode has no list of accounts to pick one from
	s.root(t, host, noAccount).Want(t, 0)
	s.setUpBypass(t, host, refused, "").Want(t, 0)
	found := refusals()
	for _, q := range hostQuirks {
		if q.finds != "" && !slices.ContainsFunc(found, func(f finding) bool {
			return f.ID == q.finds && strings.HasPrefix(f.What, "enforce would refuse: ") &&
				strings.Contains(f.What, q.says)
		}) {
			t.Errorf("want %s with %q, found %+v", q.finds, q.says, found)
		}
	}
	s.root(t, host, "pim-hostd enforce").Want(t, 1)
	s.removeBypass(t, host, refused)

	s.root(t, host, noAccount).Want(t, 0)
	s.setUpBypass(t, host, harmless, "").Want(t, 0)
	if found := refusals(); len(found) > 0 {
		t.Errorf("doctor finds %+v", found)
	}
	s.root(t, host, "pim-hostd enforce && pim-hostd observe").Want(t, 0)
	s.removeBypass(t, host, harmless)
	// This must refuse, or it would mount over the real /etc.
	s.root(t, host, "pim-hostd enforce --trial-for-doctor").Want(t, 1)
}
