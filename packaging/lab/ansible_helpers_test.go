//go:build lab && slow

package lab

import (
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"pim-ssh/packaging/lab/labtest"
)

// companyHost is a shell script that gives a host the accounts and sudo rules of a typical company. $1 is Ansible's
// public key.
const companyHost = `
useradd -m -p '*' ansible; install -d -o ansible /home/ansible/.ssh; echo "$1" >/home/ansible/.ssh/authorized_keys
useradd -r nagios; groupadd -U alice,bob,dave,frank ops; chage -E 0 frank; echo erin:pw | chpasswd
mkdir -p /root/.ssh; cat /home/dave/.ssh/authorized_keys >>/root/.ssh/authorized_keys 2>/dev/null || true
echo 'nagios ALL=(root) NOPASSWD: /usr/bin/wc -l /etc/shadow' >/etc/sudoers.$(hostname)
cat >/etc/sudoers.d/company <<END
Cmnd_Alias DUMP = /usr/bin/tar -cf /dev/null /etc/shadow
%ops ALL=(ALL:ALL) NOPASSWD: ALL
ansible ALL=(ALL) NOPASSWD: ALL
backup ALL=(root) NOPASSWD: DUMP
erin ALL=(postgres) ALL
mallory elsewhere=(ALL) ALL
mallory ALL=(root) NOEXEC: /usr/bin/more /etc/shadow
@include /etc/sudoers.%h
END
chmod 440 /etc/sudoers.d/company /etc/sudoers.$(hostname)
[ -e /usr/lib/systemd/system/ssh.service ] && sshd=ssh || sshd=sshd
systemctl -q is-active $sshd || { systemctl unmask $sshd; systemctl start $sshd; }`

// controller is the Ansible control node. It runs programs of the computer that runs the test, inside a lab's network.
type controller struct{ dir, state string }

// newController returns a controller whose directory has the playbook and the given package files. It gives Ansible ssh
// access to b1, db1 and web1.
func newController(t *testing.T, l *labtest.Lab, files ...string) controller {
	c := controller{t.TempDir(), filepath.Join("/run/pim-lab", l.Name())}
	tool(t, "cp", append(files, c.dir)...)
	tool(t, "cp", "-r", "../ansible/.", c.dir)
	c.mustRun(t, `dpkg-deb -x pim-ssh_*_$(dpkg --print-architecture).deb .; ssh-keygen -q -t ed25519 -N '' -f ansible.key
		printf '[defaults]\ninternal_poll_interval = 0.05\n' >ansible.cfg; printf 'db1\nweb1\n' >hosts.txt
		{ printf '[pim_ssh_brokers]\nb1\n[pim_ssh_hosts]\n'; cat hosts.txt; } >inventory`)
	for _, machine := range []string{"b1", "db1", "web1"} {
		l.Exec(t, machine, "sh", "-ec", companyHost, "sh", string(read(t, c.dir+"/ansible.key.pub"))).Want(t, 0)
	}
	return c
}

// run runs a shell command and returns its combined output. The command sees the lab's /etc/hosts and an ssh-agent with
// dave's key.
func (c controller) run(t *testing.T, line string) (string, error) {
	holder := strings.TrimSpace(string(read(t, filepath.Join(c.state, "holder"))))
	cmd := exec.CommandContext(t.Context(), "nsenter", "-t", holder, "-n", "unshare", "--mount", "--pid",
		"--kill-child", "--mount-proc", "ssh-agent", "sh", "-ec",
		`mount --bind "$0/hosts" /etc/hosts; ssh-add -q "$0/keys/dave"; `+line, c.state)
	cmd.Dir = c.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Env = []string{"PATH=" + c.dir + "/usr/bin:/usr/sbin:/usr/bin", "HOME=" + c.dir, "XDG_RUNTIME_DIR=" + c.dir,
		"LC_ALL=C.UTF-8", "ANSIBLE_REMOTE_USER=ansible", "ANSIBLE_PRIVATE_KEY_FILE=ansible.key", "ANSIBLE_PIPELINING=1",
		"ANSIBLE_TIMEOUT=60", "ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3", "ANSIBLE_REMOTE_TMP=/tmp",
		"ANSIBLE_SSH_CONTROL_PATH=./%%h",
		"ANSIBLE_SSH_ARGS=-F none -o ControlMaster=auto -o ControlPersist=5m -o UserKnownHostsFile=" + c.state +
			"/known_hosts"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (c controller) mustRun(t *testing.T, line string) string {
	t.Helper()
	out, err := c.run(t, line)
	if err != nil {
		t.Fatalf("%s failed: %v\n%s", line, err, out)
	}
	return out
}

// wantSays runs a shell command and returns its output. The test stops unless the command succeeds or fails as expected,
// and prints all of words.
func (c controller) wantSays(t *testing.T, succeeds bool, line string, words ...string) string {
	t.Helper()
	out, err := c.run(t, line)
	if (err == nil) != succeeds {
		t.Fatalf("%s: want success %t, got %v\n%s", line, succeeds, err, out)
	}
	for _, want := range words {
		if !strings.Contains(out, want) {
			t.Fatalf("%s: want %q in\n%s", line, want, out)
		}
	}
	return out
}

// wantSecondRunUnchanged waits until Ansible's grant works, runs the whole playbook again, and checks that it changes
// nothing.
func (c controller) wantSecondRunUnchanged(t *testing.T, s fullLab) {
	t.Helper()
	for _, host := range bothHosts {
		s.awaitSuccess(t, host, "ansible", "sudo -n true")
	}
	out := c.mustRun(t, play+" -e pim_ssh_mode=enforce -e pim_ssh_bootstrap=true")
	if strings.Count(out, "changed=0") != 3 {
		t.Errorf("a second run changes something:\n%s", out)
	}
}

// wantUntouched checks that no machine has any of our packages, installed or copied, or any of our settings.
func wantUntouched(t *testing.T, l *labtest.Lab) {
	t.Helper()
	for _, machine := range []string{"b1", "db1", "web1"} {
		l.Exec(t, machine, "sh", "-c", "ls -d /var/cache/pim-ssh* /etc/pim-ssh /usr/*bin/pim-* | grep .").Want(t, 1)
	}
}

// holdLock starts a process on a machine that takes a lock with the Python code in take. It keeps the lock until the
// Ansible role has found it held and is sleeping before a retry.
func holdLock(t *testing.T, l *labtest.Lab, machine, take string) {
	t.Helper()
	l.Exec(t, machine, "systemd-run", "-q", "--unit=holder", "--collect", "--service-type=forking", "python3", "-c", `
import fcntl, os, subprocess, time
taken, tell = os.pipe()
if os.fork():
    os.close(tell)
    os._exit(0 if os.read(taken, 1) else 1)
`+take+`
os.write(tell, b'y')
while subprocess.call(['pgrep', '-fx', 'sleep 3']):
    time.sleep(0.5)`).Want(t, 0)
}

// lockFile returns Python code for holdLock that locks a file.
func lockFile(path string) string {
	return "held = open('" + path + "', 'w'); fcntl.lockf(held, fcntl.LOCK_EX)"
}

const (
	play    = "ansible-playbook -i inventory site.yml"
	quickly = "export ANSIBLE_SKIP_TAGS=packages; "
)
