//go:build root && slow

package compat

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// machine is a host of the deployment. Its pim-hostd runs as root in a mount namespace with its own /etc, /var/lib and
// /run.
type machine struct {
	t       *testing.T
	name    string
	dir     string
	systemd *systemd
	uplink  process
	process
}

// machineScript sets up a host's mounts and then runs its arguments. $PIM_HOST is the directory with the host's files.
const machineScript = `set -e
mount --make-rprivate /
mount -t tmpfs tmpfs "$PIM_HOST/layer"
mkdir "$PIM_HOST/layer/up" "$PIM_HOST/layer/work"
mount -t overlay -o "lowerdir=/etc,upperdir=$PIM_HOST/layer/up,workdir=$PIM_HOST/layer/work" overlay /etc
cp -r "$PIM_HOST/etc/." /etc/
mount --bind "$PIM_HOST/lib" /var/lib
mount --bind "$PIM_HOST/run" /run
exec "$@"
`

const accounts = `root:x:0:0:root:/root:/bin/sh
sshd:x:61099:65534::/run/sshd:/usr/sbin/nologin
pim-principals:x:61098:61098::/nonexistent:/usr/sbin/nologin
alice:x:61001:61001::/:/bin/sh
erin:x:61002:61001::/:/bin/sh
postgres:x:61010:61001::/:/bin/sh
deploy:x:61011:61001::/:/bin/sh
backup:x:61012:61001::/:/bin/sh
`

// newMachine creates the files and the fake systemd of a host that is not enrolled yet.
func newMachine(t *testing.T, name string) *machine {
	t.Helper()
	if os.Getuid() != 0 {
		t.Fatal("these tests run real agents in mount namespaces of their own and need root; next: sudo go test -tags root,slow " +
			"./packaging/test/compat")
	}
	dir, err := os.MkdirTemp("", "pim") // a Unix socket's path must be short
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	m := &machine{t: t, name: name, dir: dir}
	for _, sub := range []string{"layer", "etc/ssh", "etc/pim-ssh", "lib", "run/systemd", "run/sshd"} {
		must(t, os.MkdirAll(m.path(sub), 0o755))
	}
	m.write("etc/passwd", accounts)
	m.write("etc/group", "root:x:0:\nnogroup:x:65534:\npim-principals:x:61098:\npeople:x:61001:\nwww-data:x:33:\n")
	m.write("etc/nsswitch.conf", "passwd: files\ngroup: files\nshadow: files\nhosts: files\n")
	m.write("etc/machine-id", strings.Repeat(hexOf(name), 32)[:32]+"\n")
	m.write("etc/ssh/sshd_config", "HostKey /etc/ssh/ssh_host_ed25519_key\n")
	must(t, exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f",
		m.path("etc/ssh/ssh_host_ed25519_key")).Run())
	m.systemd = newSystemd(t, m.path("run/systemd/private"))
	m.killAfterTest(t, name)
	m.uplink.killAfterTest(t, name+"'s uplink")
	return m
}

// hexOf returns name in hexadecimal. It is used to give each host its own machine ID.
func hexOf(name string) string {
	const digits = "0123456789abcdef"
	var b strings.Builder
	for _, letter := range []byte(name) {
		b.WriteByte(digits[letter>>4])
		b.WriteByte(digits[letter&15])
	}
	return b.String()
}

func (m *machine) path(name string) string { return filepath.Join(m.dir, name) }

func (m *machine) write(name, text string) {
	m.t.Helper()
	must(m.t, os.WriteFile(m.path(name), []byte(text), 0o644))
}

// names returns the names of the files in one of the host's directories.
func (m *machine) names(folder string) []string {
	m.t.Helper()
	entries, err := os.ReadDir(m.path(folder))
	must(m.t, err)
	var names []string
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

// hostd returns a command that runs the given build's pim-hostd on this host.
func (m *machine) hostd(b build, words ...string) *exec.Cmd {
	cmd := exec.Command("sh", append([]string{"-c", machineScript, "machine", filepath.Join(b.dir, "pim-hostd")},
		words...)...)
	cmd.Env = append(os.Environ(), "PIM_HOST="+m.dir, "LC_ALL=C")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS}
	return cmd
}

// runAgent starts the given build's pim-hostd. If the build has pim-uplink, it starts that first, and passes it a
// listening socket as systemd's socket activation would.
func (m *machine) runAgent(b build) {
	m.t.Helper()
	m.uplink.kill()
	program := filepath.Join(b.dir, "pim-uplink")
	if _, err := os.Stat(program); err == nil {
		at := &net.UnixAddr{Name: m.path("run/pim-ssh/uplink.sock")}
		must(m.t, os.MkdirAll(filepath.Dir(at.Name), 0o755))
		must(m.t, os.RemoveAll(at.Name))
		listener, err := net.ListenUnix("unix", at)
		must(m.t, err)
		listener.SetUnlinkOnClose(false)
		defer listener.Close()
		socket, err := listener.File()
		must(m.t, err)
		defer socket.Close()
		cmd := exec.Command("sh", "-c", `LISTEN_PID=$$ LISTEN_FDS=1 exec "$0"`, program)
		cmd.ExtraFiles = []*os.File{socket}
		m.uplink.start(m.t, cmd)
	}
	m.start(m.t, m.hostd(b, "run"))
}

// mustRun runs pim-hostd on this host and returns its output. The test fails if the command does.
func (m *machine) mustRun(b build, words ...string) string {
	m.t.Helper()
	out, err := m.hostd(b, words...).CombinedOutput()
	if err != nil {
		m.t.Fatalf("%s: pim-hostd %v: %v\n%s", m.name, words, err, out)
	}
	return string(out)
}
