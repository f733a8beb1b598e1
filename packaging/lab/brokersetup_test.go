//go:build lab && slow

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// wantOnB1 runs a script on b1, and checks its exit code and a part of its output.
func wantOnB1(t *testing.T, l *labtest.Lab, script string, code int, want string) {
	t.Helper()
	got := l.Exec(t, "b1", "bash", "-ec", script)
	if got.Code != code || !strings.Contains(got.Out+got.Err, want) {
		t.Errorf("%s: exit code %d, want %d and %q:\n%s%s", script, got.Code, code, want, got.Out, got.Err)
	}
}

// checkBrokerWaitsForItsAddress starts b1, which has a policy, before its machine has the address that it listens on.
func checkBrokerWaitsForItsAddress(t *testing.T, l *labtest.Lab) {
	wantOnB1(t, l, `sed -i 's/^listen:.*/listen: 192.0.2.7:7443/' /etc/pim-ssh/broker.yaml
		systemctl restart --no-block pim-brokerd`, 0, "")
	wait.Within(t, "b1 to miss its address", timeout, func() bool {
		return strings.Contains(l.Journal(t, "b1", "pim-brokerd"), "cannot assign requested address")
	})
	wantOnB1(t, l, `ip address add 192.0.2.7/32 dev lo
		systemctl start pim-brokerd
		: </dev/tcp/192.0.2.7/7443
		! journalctl -u pim-brokerd | grep FAILURE`, 0, "")
}

// checkReinstalledBroker removes and installs the package of b1, which has a policy. That leaves the service disabled.
func checkReinstalledBroker(t *testing.T, l *labtest.Lab) {
	const start = "systemctl enable --now pim-brokerd"
	wantOnB1(t, l, "dpkg --remove pim-ssh-broker; dpkg -i pim-ssh-broker_*.deb", 0, start)
	wantOnB1(t, l, "pim-brokerd setup --address b1:7443", 0, start)
	wantOnB1(t, l, start+"; stat -c 'mode %a' /proc/$(systemctl show -P MainPID pim-brokerd)/root/etc/shadow", 0, "mode 0")
}

// checkRepeatedSetup sets up b1, which has only the package, until its address is right.
func checkRepeatedSetup(t *testing.T, l *labtest.Lab) {
	wantOnB1(t, l, "systemd-run --socket-property=ListenStream=8443 true; pim-brokerd setup --address b1:8443", 1, "already in use")
	wantOnB1(t, l, "test ! -e /etc/pim-ssh/broker.yaml; test ! -e /var/lib/pim-ssh/broker/name", 0, "")
	for _, address := range []string{"127.0.0.1:7443", "b1:7443", "b1:443", "b1:443"} {
		connect := ": </dev/tcp/" + strings.Replace(address, ":", "/", 1)
		wantOnB1(t, l, "pim-brokerd setup --address "+address+"; "+connect, 0, "It is running")
	}
	wantOnB1(t, l, "pim-brokerd setup --address b1:8443", 1, "already in use")
	wantOnB1(t, l, ": </dev/tcp/b1/443; cat /etc/pim-ssh/broker.yaml", 0, `":443"`)
}
