//go:build lab && soak

package lab

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"pim-ssh/packaging/lab/labtest"
)

// companyHost gives a host the accounts and sudo rules of a company. $1 is the public key of Ansible.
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
systemctl -q is-active ssh || { systemctl unmask ssh; systemctl start ssh; }`

// controller runs commands of this computer in a lab's network, as the person who has Ansible.
type controller struct{ dir, state string }

func newController(t *testing.T, l *labtest.Lab) controller {
	c := controller{t.TempDir(), filepath.Join("/run/pim-lab", l.Name())}
	for _, deb := range packages(t) {
		tool(t, "cp", deb, c.dir)
	}
	tool(t, "cp", "-r", "../ansible/.", c.dir)
	c.mustRun(t, `dpkg-deb -x pim-ssh_*.deb .; ssh-keygen -q -t ed25519 -N '' -f ansible.key
		printf '[defaults]\ninternal_poll_interval = 0.05\n' >ansible.cfg; printf 'db1\nweb1\n' >hosts.txt
		{ printf '[pim_ssh_brokers]\nb1\n[pim_ssh_hosts]\n'; cat hosts.txt; } >inventory`)
	return c
}

// run has the lab's /etc/hosts, and an ssh-agent with dave's key.
func (c controller) run(t *testing.T, line string) (string, error) {
	holder := strings.TrimSpace(string(read(t, filepath.Join(c.state, "holder"))))
	cmd := exec.CommandContext(t.Context(), "nsenter", "-t", holder, "-n", "unshare", "--mount", "--pid",
		"--kill-child", "--mount-proc", "ssh-agent", "sh", "-ec",
		`mount --bind "$0/hosts" /etc/hosts; ssh-add -q "$0/keys/dave"; `+line, c.state)
	cmd.Dir, cmd.SysProcAttr = c.dir, &syscall.SysProcAttr{Setsid: true}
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
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return out
}

// The commands of packaging/ansible/README.md take two hosts from standing root to grants, and their jobs go on.
func TestAFleetByAnsibleAndADraft(t *testing.T) {
	labtest.InstallTrees(t)
	t.Parallel()
	s := fullLab{labtest.Up(t, "--bare", "--trixie", "b1", "--trixie", "db1", "--trixie", "web1", "--off", "desk")}
	c := newController(t, s.Lab)
	for _, machine := range []string{"b1", "db1", "web1"} {
		s.Exec(t, machine, "sh", "-ec", companyHost, "sh", c.mustRun(t, "cat ansible.key.pub")).Want(t, 0)
	}
	const play, quickly = "ansible-playbook -i inventory site.yml", "export ANSIBLE_SKIP_TAGS=packages; "
	if out, err := c.run(t, quickly+play+" -l db1 -e pim_ssh_mode=enforce"); err == nil ||
		!strings.Contains(out, "must observe before it enforces") {
		t.Errorf("enforce before observe: %v\n%s", err, out)
	}
	readme := string(read(t, "../ansible/README.md"))
	for i, line := range regexp.MustCompile(`(?m)^    \S.*`).FindAllString(readme, -1) {
		if strings.Contains(line, "pim-ssh request") {
			wantJobsAndNoStandingRoot(t, s)
		}
		if i > 0 {
			line = quickly + line
		}
		c.mustRun(t, line)
	}
	for _, host := range bothHosts {
		s.awaitSuccess(t, host, "ansible", "sudo -n true")
	}
	out := c.mustRun(t, play+" -e pim_ssh_mode=enforce -e pim_ssh_bootstrap=true")
	if strings.Count(out, "changed=0") != 3 {
		t.Errorf("a second run changes something:\n%s", out)
	}
	policy := c.mustRun(t, "cat draft/policy.yaml")
	for _, want := range []string{"ops: [alice, bob, dave]", "{as: postgres, commands:", "login-root:",
		"cannot limit it by hosts elsewhere", "cannot limit it by noexec"} {
		if !strings.Contains(policy, want) || strings.Contains(policy, "[mallory]") {
			t.Fatalf("want %q, and no role for mallory:\n%s", want, policy)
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
