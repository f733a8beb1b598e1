//go:build lab

package lab

import (
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
)

// publicAddress is the public IP address of the quickstart's VM. It exists only on the lab's bridge, which forwards to
// the VM.
const publicAddress = "203.0.113.5"

// followQuickstart follows the quickstart on a cloud VM twice: once through an ssh alias, and once by IP address. In the
// first run, the steps in more run before enforcement is turned off.
func followQuickstart(t *testing.T, system string, more ...func(*testing.T, *guideReader)) {
	t.Run("by an alias with another port", func(t *testing.T) {
		r := startCloudVM(t, system, "2222")
		r.As(t, "dave", "sh", "-ec", `printf '%s\n' 'Host db1' 'HostName `+publicAddress+`' 'Port 2222' 'User admin' \
			'IdentityFile ~/.ssh/cloud' 'IdentitiesOnly yes' >~/.ssh/config`).Want(t, 0)
		r.Exec(t, "db1", "sh", "-ec", `printf 'Port 22\nPort 2222\n' >/etc/ssh/sshd_config.d/port.conf; systemctl restart ssh`).Want(t, 0)
		if system != "bookworm" { // simulate a firewall that drops packets; its timeout is too slow for make test
			r.Exec(t, "db1", "sh", "-ec", "ip route add $0 dev host0; ip neigh add $0 lladdr 02:00:00:00:00:00 dev host0",
				publicAddress).Want(t, 0)
		}
		r.followOnVM(t, "db1", "db1", more)
	})
	t.Run("by its IP address", func(t *testing.T) {
		const name = "ip-203-0-113-5"
		const login = "admin@" + publicAddress
		r := startCloudVM(t, system, "22")
		r.As(t, "dave", "ssh-add", ".ssh/cloud").Want(t, 0)
		// Unlike the other VM, this one can reach its own public address.
		r.Exec(t, "db1", "ip", "route", "add", publicAddress, "dev", "host0").Want(t, 0)
		r.instead = strings.NewReplacer("dave@db1", "dave@"+login, "add db1", "add "+publicAddress, "db1", name)
		r.followOnVM(t, name, login, nil)
	})
}

// followOnVM follows the quickstart on a VM. name is the name that the host will get, and login is the ssh destination
// of its default user.
func (r *guideReader) followOnVM(t *testing.T, name, login string, more []func(*testing.T, *guideReader)) {
	r.As(t, "dave", "ssh", "-o", "StrictHostKeyChecking=accept-new", login, "sudo -n true").Want(t, 0)
	r.followGuide(t, "quickstart.md", guideChecks{
		"3. Add the host": func(t *testing.T, follow func()) {
			follow()
			for _, wrong := range []string{"root's password", "passwd root", "this shell", "account: admin", "[y/N]", "changed: /"} {
				if strings.Contains(r.output, wrong) {
					t.Errorf("join says %q", wrong)
				}
			}
			r.AwaitSSHD(t, "db1")
			r.ExecAs(t, "db1", "admin", "sudo", "-n", "true").Want(t, 1)
		},
		"4. Log in": func(t *testing.T, follow func()) {
			follow()
			r.pim(t, "dave", "access", "ssh", "root@"+name, "true").Want(t, 0)
			r.As(t, "dave", "ssh", "-l", "root", strings.TrimPrefix(login, "admin@"), "true").Want(t, 0)
			r.As(t, "dave", "ssh", login, "true").Want(t, 0)
			r.As(t, "dave", "ssh", "root@"+name, "sudo -n true").Want(t, 0) // root can paste commands with sudo, too
		},
		"Turn enforcement off": func(t *testing.T, follow func()) {
			for _, step := range more {
				step(t, r)
			}
			r.Exec(t, "db1", "systemctl", "stop", "pim-brokerd").Want(t, 0)
			follow()
			// Simulate a run of enforce that the agent started for a new revision just before observe took the lock.
			r.Exec(t, "db1", "env", "PIM_HOSTD_UNATTENDED=1", "pim-hostd", "enforce").Want(t, 0)
			r.AwaitSSHD(t, "db1")
			r.As(t, "dave", "ssh", login, "sudo -n true").Want(t, 0)
		},
	})

	// Without its broker, the VM cannot tell that the public address is its own.
	asked := r.Begin(t, "dave", "ssh", "-t", login, "sudo pim-hostd join "+r.values["pim1.host.203.0.113.5:7443.…"]+" --enforce")
	asked.Expect(t, "enforce anyway? [y/N]", time.Minute)
	asked.Type(t, "")
	asked.Wait(t, time.Minute).Want(t, 1)
	piped := r.As(t, "dave", "ssh", login, "echo '$ sudo pim-hostd join `"+r.values["pim1.host.203.0.113.5:7443.…"]+
		"` --enforce' | sudo -n pim-hostd join -").Want(t, 0)
	for _, warning := range []string{"this machine is called ip-10-77-0-21", "--enforce was ignored"} {
		if !strings.Contains(piped.Err, warning) {
			t.Errorf("a script is not told %q:\n%s", warning, piped.Err)
		}
	}
}

// cloudImage is a shell script that configures a machine as cloud-init would. $1 is the public key of the default user,
// admin.
const cloudImage = `
hostname ip-10-77-0-21
echo '127.0.0.1 localhost ip-10-77-0-21' >/etc/hosts
usermod --password '!*' root
rm /home/*/.ssh/authorized_keys
useradd --create-home --shell /bin/bash admin
echo 'admin ALL=(ALL) NOPASSWD:ALL' >/etc/sudoers.d/90-cloud-init-users
chmod 440 /etc/sudoers.d/90-cloud-init-users
mkdir -p /root/.ssh /home/admin/.ssh
echo "$1" >/home/admin/.ssh/authorized_keys
echo 'no-port-forwarding,command="echo Please login as the user admin;exit 142"' "$1" >/root/.ssh/authorized_keys
mv /root/*.deb /home/admin
chown -R admin: /home/admin
`

// startCloudVM starts a workstation, and a VM behind NAT whose name does not resolve. The VM's sshd is reachable at
// publicAddress on the given port.
func startCloudVM(t *testing.T, system, port string, labFlags ...string) *guideReader {
	parallel(t)
	debs := packages(t)
	r := newGuideReader(t, labtest.Up(t, append([]string{"--bare", "--brokers", "0", "--hosts", "1", "--system", "db1=" + system,
		"--system", "desk=" + system}, labFlags...)...))
	if slices.Contains(labFlags, "--idle") {
		r.Renew(t, "db1", "--bare")
	}
	r.givePackages(t, debs, "db1")
	// As on a Mac, the users have the program and no package.
	r.Put(t, "desk", "/usr/local/bin/pim-ssh", 0o755, read(t, filepath.Join(top, "build/pim-ssh")))
	key := r.As(t, "dave", "sh", "-ec", "ssh-keygen -q -t ed25519 -N '' -f .ssh/cloud; cat .ssh/cloud.pub").Want(t, 0).Out
	r.Exec(t, "db1", "sh", "-ec", cloudImage, "sh", key).Want(t, 0)
	r.Exec(t, "desk", "sed", "-i", "/db1/d", "/etc/hosts", "/etc/ssh/ssh_known_hosts").Want(t, 0)
	r.assignAddress(t, publicAddress, port)
	return r
}

// assignAddress adds an address to the lab's bridge, and forwards its ssh and broker ports to the VM.
func (r *guideReader) assignAddress(t *testing.T, address, sshPort string) {
	r.Exec(t, "desk", "ip", "route", "add", address, "dev", "host0").Want(t, 0)
	r.Inside(t, func() error { return exec.Command("ip", "address", "add", address, "dev", "lab").Run() })
	r.forward(r.test, net.JoinHostPort(address, sshPort), "db1:"+sshPort)
	r.forward(r.test, net.JoinHostPort(address, "7443"), "db1:7443")
}

// forward listens at from, an address on the lab's bridge, and relays each connection to the address to.
func (r *guideReader) forward(t *testing.T, from, to string) {
	var listener net.Listener
	r.Inside(t, func() (err error) {
		listener, err = net.Listen("tcp", from)
		return err
	})
	t.Cleanup(func() { listener.Close() })
	relay := func(outer net.Conn) {
		defer outer.Close()
		inner, err := r.Dial(t.Context(), "tcp", to)
		if err != nil {
			return
		}
		go func() {
			defer inner.Close()
			_, _ = io.Copy(inner, outer)
		}()
		_, _ = io.Copy(outer, inner)
	}
	go func() {
		for {
			outer, err := listener.Accept()
			if err != nil {
				return
			}
			go relay(outer)
		}
	}()
}
