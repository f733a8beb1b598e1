//go:build lab && (medium || slow)

package lab

import "testing"

// Without at.deny only root may use at. enforce keeps it so, and removes the file if version 0.1.0 created it.
func TestEnforcementDoesNotOpenAtJobsToEveryoneByCreatingAtDenyFile(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	host := s.hosts[0]
	s.ExecAs(t, host, "mallory", "atq").Want(t, 0)
	for _, line := range []string{
		`echo postgres >/etc/at.deny
		sed -i 's|"created":\[|&"/etc/at.deny",|' /var/lib/pim-ssh/host/enforce.json`,
		"test ! -e /etc/at.deny",
	} {
		s.Exec(t, host, "flock", "/run/pim-ssh/enforce.lock", "sh", "-ec", line).Want(t, 0)
		s.root(t, host, "pim-hostd enforce && pim-hostd doctor --holes").Want(t, 0)
		s.ExecAs(t, host, "mallory", "atq").Want(t, 1)
	}
}
