//go:build lab && (medium || slow)

package lab

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// useTunnel sends data through the guide's ssh tunnel, and checks that the tunnel's account cannot become root.
func (s team) useTunnel(t *testing.T) {
	s.sh(t, "db1", "systemd-run systemd-socket-activate --accept --inetd -l 127.0.0.1:5432 /usr/bin/sed -u 's/query/rows/;q'")
	s.awaitSuccess(t, "desk", "alice", "echo query | nc -w 10 127.0.0.1 5432 | grep -x rows")

	s.ssh(t, "alice", "ops@db1", "sudo -n id").Want(t, 1)
	wantWords(t, s.ssh(t, "alice", "ops@db1", "pim-ssh sudo id").Refused(t).Err, "root (sudo from admin)")
	s.ssh(t, "alice", "admin@db1", "true").Want(t, 255)
}

const playbook = `
- hosts: web1,web2
  become: true
  gather_facts: false
  tasks:
    - copy: {dest: /etc/cron.d/cleanup, content: "@daily root true\n"}
- hosts: db1
  become: true
  gather_facts: false
  tasks:
    - raw: touch /root/by-ansible # db1 has no Python
`

// runAnsible has alice run a playbook on all VMs, as admin. desk has no Ansible, so Ansible runs outside the lab and
// connects through her ssh on desk.
func (m *month) runAnsible(t *testing.T) {
	staging := m.grant(t, "alice", "staging@web1,web2", "1h")
	root := m.grant(t, "alice", "root@db1", "1h", "carol")
	m.awaitChat(t, `(?s)alice requests root[^}]*<@U012AB3CD>.*for alice is granted[^}]*<@U024BE7LH>`)
	for _, host := range []string{"db1", "web1", "web2"} {
		m.awaitLogin(t, "alice", "admin@"+host)
	}

	dir := t.TempDir()
	ssh := "#!/bin/sh\nLAB=" + m.Name() + " exec " + strings.Join(m.Command("as", "alice", "--", "ssh").Args, " ") + ` "$@"`
	for name, content := range map[string]string{"ssh": ssh, "site.yml": playbook} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	ansible := exec.CommandContext(t.Context(), "ansible-playbook", "-i", "db1,web1,web2", "-u", "admin", "site.yml")
	ansible.Dir = dir
	ansible.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "LC_ALL=C.UTF-8", "ANSIBLE_TIMEOUT=60",
		"ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3", "ANSIBLE_SSH_EXECUTABLE=" + dir + "/ssh",
		"ANSIBLE_SSH_TRANSFER_METHOD=piped", "ANSIBLE_SSH_CONTROL_PATH=/home/alice/.ssh/ansible-%%h"}
	if out, err := ansible.CombinedOutput(); err != nil {
		t.Fatalf("ansible-playbook failed: %v\n%s", err, out)
	}
	m.sh(t, "db1", "test -O /root/by-ansible")
	m.sh(t, "web1", "test -O /etc/cron.d/cleanup")
	m.sh(t, web2Machine, "test -O /etc/cron.d/cleanup")
	m.endGrant(t, "alice", staging)
	m.endGrant(t, "alice", root)
}
