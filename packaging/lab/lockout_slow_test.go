//go:build lab && slow

package lab

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Before enrolment, check assumes a policy with custodians.
func TestEnforceRefusesIfItWouldLockEveryoneOut(t *testing.T) {
	parallel(t)
	s := newBareHostLab(t, anyHosts(1))
	host := s.hosts[0]
	s.Renew(t, host, "--new")
	const dropIn = "/run/systemd/system/ssh.service.d/harden.conf"
	const noexec = "module=$(echo /usr/lib/*/security/pam_pim.so); mount --bind -o noexec $module $module"
	for _, c := range []struct{ setup, back, says string }{
		{"chgrp adm /usr/bin/sudo; chmod 4750 /usr/bin/sudo", "chown root /usr/bin/sudo && chmod 4755 /usr/bin/sudo",
			"breakglass may not run /usr/bin/sudo"},
		// Only the running sshd still has the setting.
		{"mkdir -p $(dirname " + dropIn + "); printf '[Service]\\nNoNewPrivileges=yes\\n' >" + dropIn + "; systemctl daemon-reload" +
			restartSSHD + "; rm " + dropIn + "; systemctl daemon-reload", restartSSHD, "sshd has NoNewPrivileges"},
		{noexec, "umount /usr/lib/*/security/pam_pim.so", "PAM cannot load pam_pim.so"},
	} {
		s.root(t, host, c.setup).Want(t, 0)
		wantWords(t, s.root(t, host, "pim-hostd check").Want(t, 1).Out, c.says)
		s.root(t, host, c.back).Want(t, 0)
	}
	s.root(t, host, "pim-hostd check").Want(t, 0)

	s.enrol(t, host, map[string]string{"tier": "db"})
	s.root(t, host, "pim-hostd release; "+noexec).Want(t, 0)
	before := s.etc(t, host)
	for _, command := range []string{"observe", "enforce"} {
		wantWords(t, s.root(t, host, "pim-hostd "+command).Want(t, 1).Err, "PAM cannot load pam_pim.so")
	}
	if diff := cmp.Diff(before, s.etc(t, host)); diff != "" {
		t.Errorf("/etc has changed:\n%s", diff)
	}
	s.root(t, host, "umount /usr/lib/*/security/pam_pim.so && pim-hostd enforce && chmod 4750 /usr/bin/sudo").Want(t, 0)
	wantWords(t, s.root(t, host, "pim-hostd doctor").Want(t, 1).Out, "sudo_unusable", "alice may not run /usr/bin/sudo")

	// A script that removes an exemption must learn that its file is not in effect.
	wantWords(t, s.root(t, host, "echo 'exmpt: []' >>/etc/pim-ssh/host.yaml; pim-hostd enforce").Want(t, 1).Err, "exmpt", "stays in effect")
	s.root(t, host, "PIM_HOSTD_UNATTENDED=1 pim-hostd enforce").Want(t, 0)
}
