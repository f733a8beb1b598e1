//go:build lab && slow

package lab

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/packaging/test/wait"
)

// tryNetwork is a shell script that makes the agent's unit, and the units that the agent starts, try to connect to the
// broker before they start. Each writes the result to /run/tried-UNIT.
const tryNetwork = `cd /run/systemd/system; mkdir pim-hostd.service.d pim-hostd-.service.d
echo '[Service]
ExecStartPre=-/bin/bash -c "{ : </dev/tcp/b1/7443 && echo connected; } >/run/tried-%N 2>&1"' |
	tee pim-hostd.service.d/try.conf >pim-hostd-.service.d/try.conf
systemctl daemon-reload; systemctl restart pim-hostd`

func (s fullLab) rootHasNoNetwork(t *testing.T) {
	root := func(line string) string { return s.Exec(t, "db1", "sh", "-ec", line).Want(t, 0).Out }
	sockets := root("ss -Htuwanp")
	for line := range strings.Lines(sockets) {
		if _, users, has := strings.Cut(line, "users:(("); has && !strings.HasPrefix(users, `"sshd`) && !strings.HasPrefix(users, `"pim-uplink"`) {
			t.Errorf("an internet socket of neither sshd nor the uplink: %s", line)
		}
	}
	if !strings.Contains(sockets, `"pim-uplink"`) {
		t.Errorf("the uplink has no connection:\n%s", sockets)
	}
	const uplink = "pid=$(systemctl show -P MainPID pim-uplink); "
	if got := root(uplink + "ps -o user:20= $pid; grep -E 'CapBnd|NoNewPrivs' /proc/$pid/status; stat -c '%U %a' /run/pim-ssh/uplink.sock"); got !=
		"pim-uplink\nCapBnd:\t0000000000000000\nNoNewPrivs:\t1\nroot 600\n" {
		t.Errorf("the uplink's account, capabilities and socket:\n%s", got)
	}
	if got := root(uplink + "ls -A /proc/$pid/root/var/lib/pim-ssh"); got != "" {
		t.Errorf("the uplink sees the spool: %s", got)
	}

	root(tryNetwork)
	for _, unit := range []string{"pim-hostd", "pim-hostd-holes", "pim-hostd-doctor", "pim-hostd-surface"} {
		s.awaitSuccess(t, "db1", "root", "grep -q 'Address family not supported' /run/tried-"+unit)
	}
	// If ListenAddress has a host name, `sshd -T` may need DNS. So pim-hostd-holes, the unit that runs it, gets the
	// network, but the agent still does not.
	root("echo ListenAddress db1 >/etc/ssh/sshd_config.d/name.conf; systemctl restart pim-hostd")
	s.awaitSuccess(t, "db1", "root", "grep -q connected /run/tried-pim-hostd-holes && ! grep -q connected /run/tried-pim-hostd")
	root("rm -r /etc/ssh/sshd_config.d/name.conf /run/systemd/system/pim-hostd*.service.d; systemctl daemon-reload")
}

// revokedWhileDown revokes a grant while the agent or the uplink is down and a sudo report is still unsent. The grant
// must end, and both that report and the report of the end must arrive. The test does not resume a stopped uplink,
// because its watchdog must replace it.
func (s fullLab) revokedWhileDown(t *testing.T) {
	root := func(line string) { s.Exec(t, "db1", "sh", "-ec", line).Want(t, 0) }
	for i, c := range []struct{ down, doctor, up string }{
		{"systemctl kill -s STOP pim-uplink", "", "true"},
		{"systemctl mask -q --runtime pim-uplink; systemctl kill -s KILL pim-uplink || true", "pim-uplink.service is masked",
			"systemctl unmask -q --runtime pim-uplink; systemctl restart pim-uplink.socket"},
		{"systemctl kill -s STOP pim-hostd", "", "systemctl kill -s CONT pim-hostd"},
		// Killed with the revocation unread in its socket.
		{"systemctl kill -s STOP pim-hostd", "", "systemctl kill -s KILL pim-hostd"},
	} {
		id := s.grant(t, "alice", "db-admin@db1", "10m", "bob")
		sleep := fmt.Sprintf("sleep 793%d", i)
		s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
		// Pause the uplink, so that the report of this run is still unsent when one of the two processes goes down.
		root("systemctl kill -s STOP pim-uplink")
		s.ExecAs(t, "db1", "alice", "sh", "-c", "sudo -n -u postgres setsid -f "+sleep+" >/dev/null 2>&1").Want(t, 0)
		s.awaitRunning(t, "db1", sleep)
		s.awaitSuccess(t, "db1", "root", "journalctl -u pim-hostd | grep -q 'sudo ran.*"+sleep+"' && test ! -s /run/pim-ssh/sudo.json")
		root(c.down)
		if strings.Contains(c.down, "pim-hostd") {
			root("systemctl kill -s CONT pim-uplink || true")
		}
		s.pim(t, "dave", "revoke", id, "--why", "enough", "--no-wait").Want(t, 0)
		if c.doctor != "" {
			if got := s.Exec(t, "db1", "pim-hostd", "doctor", "--rest").Want(t, 1).Out; !strings.Contains(got, c.doctor) {
				t.Errorf("%s: doctor does not say %q:\n%s", c.down, c.doctor, got)
			}
		}
		root(c.up)
		wait.Within(t, "the end and both reports after "+c.down+"; "+c.up, timeout, func() bool {
			ended, _ := s.showJSON(t, "frank", id)["ended_on"].([]any)
			return len(ended) == 1 && strings.Contains(s.pim(t, "frank", "show", id).Out, sleep)
		})
		if alive := s.running(t, "db1", sleep); len(alive) > 0 {
			t.Errorf("%s: db1 reported the end, and %v live", c.down, alive)
		}
	}
}
