//go:build lab && slow

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// wantOnB1 runs a script on b1, and checks that it exits with code and that its output contains want.
func wantOnB1(t *testing.T, l *labtest.Lab, script string, code int, want string) {
	t.Helper()
	got := l.Exec(t, "b1", "bash", "-ec", script)
	if got.Code != code || !strings.Contains(got.Out+got.Err, want) {
		t.Errorf("%s: exit code %d, want %d and %q:\n%s%s", script, got.Code, code, want, got.Out, got.Err)
	}
}

// checkBrokerWaitsForItsAddress checks that the broker does not fail if it starts before its machine has the address to
// listen on. b1 must already have a policy.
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

// checkReinstalledBroker removes and reinstalls the package on b1, which must already have a policy. That leaves the
// service disabled, so both dpkg and setup must say how to start it.
func checkReinstalledBroker(t *testing.T, l *labtest.Lab) {
	const start = "systemctl enable --now pim-brokerd"
	wantOnB1(t, l, "dpkg --remove pim-ssh-broker; dpkg -i pim-ssh-broker_*.deb", 0, start)
	wantOnB1(t, l, "pim-brokerd setup --address b1:7443", 0, start)
	wantOnB1(t, l, start+"; stat -c 'mode %a' /proc/$(systemctl show -P MainPID pim-brokerd)/root/etc/shadow", 0, "mode 0")
}

// checkRepeatedSetup checks that `pim-brokerd setup` can be repeated with other addresses, and that it changes nothing
// if the port is in use. The broker's package must be installed on b1, but not yet set up.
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
