//go:build lab && platforms

package lab

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
)

// windowsLab has a desk on which alice has wine. There is no ssh for Windows here: see testdata/winssh.
type windowsLab struct{ fullLab }

const (
	driveC        = "/srv/wine/drive_c"
	aliceProfile  = driveC + "/users/alice"
	windowsSSH    = "/usr/local/bin/windows-ssh.sh"
	windowsClient = `C:\Program Files\pim-ssh\pim-ssh.exe`
)

func buildForWindows(t *testing.T, pkg string) []byte {
	t.Helper()
	program := filepath.Join(t.TempDir(), "program.exe")
	build := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", program, pkg)
	build.Dir, build.Env = top, append(os.Environ(), "CGO_ENABLED=0", "GOOS=windows", "GOARCH=amd64")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building %s: %v\n%s", pkg, err, out)
	}
	return read(t, program)
}

// alice runs a command without her ssh-agent and runtime directory on Linux. The umask stands for the access list of a
// profile, which wine does not have.
func (s windowsLab) alice(t *testing.T, command ...string) labtest.Result {
	t.Helper()
	return s.ExecAs(t, "desk", "alice", append([]string{"sh", "-c",
		`umask 077; exec env WINEDEBUG=-all WINEPREFIX=/srv/wine "$@"`, "sh"}, command...)...)
}

func (s windowsLab) client(t *testing.T, args ...string) labtest.Result {
	t.Helper()
	return s.alice(t, append([]string{"wine", windowsClient}, args...)...)
}

func (s windowsLab) install(t *testing.T, client, ssh []byte) {
	s.Exec(t, "desk", "install", "-d", "-o", "alice", "/srv/wine").Want(t, 0)
	s.alice(t, "sh", "-ec", `exec >/srv/wine/log 2>&1
		wineserver -p
		WINEDLLOVERRIDES=mscoree,mshtml= wineboot -i
		mkdir /srv/wine/links `+aliceProfile+`/.ssh
		ln -s `+driveC+` /srv/wine/links/C:
		cp .ssh/id_ed25519 `+aliceProfile+`/.ssh/
		cp /srv/chain `+driveC).Want(t, 0)
	s.Put(t, "desk", driveC+"/Program Files/pim-ssh/pim-ssh.exe", 0o755, client)
	s.Put(t, "desk", driveC+"/windows/ssh.exe", 0o755, ssh)
	s.Put(t, "desk", windowsSSH, 0o755, read(t, filepath.Join(top, "packaging/lab/testdata/winssh/windows-ssh.sh")))
	// Only pim-ssh tells the ssh for Windows the host's key.
	s.Exec(t, "desk", "sh", "-ec", "for p in alice erin; do install -o $p /etc/ssh/ssh_known_hosts /home/$p/.ssh/known_hosts; done; rm /etc/ssh/ssh_known_hosts").Want(t, 0)
}

func TestPlatformWindows(t *testing.T) {
	parallel(t)
	client, ssh := buildForWindows(t, "./cmd/pim-ssh"), buildForWindows(t, "./packaging/lab/testdata/winssh")
	s := windowsLab{fullLab{labtest.Up(t, "--hosts", "1", "--system", "desk=wine")}}
	s.install(t, client, ssh)
	s.revise(t, "approvers: [bob, carol, gwen]", "approvers: [alice, bob, carol, gwen]")

	s.client(t, "join", `C:\chain`, "--key", `C:\users\alice\.ssh\id_ed25519`).Want(t, 0)
	if setup := s.client(t, "setup").Want(t, 0); strings.Contains(setup.Err, "does not read") {
		t.Fatalf("ssh does not follow the Include:\n%s", setup.Err)
	}
	if got := s.alice(t, windowsSSH, "postgres@db1", "true").Want(t, 255); !strings.Contains(got.Err, "pim-ssh request db-admin@db1") {
		t.Errorf("without a grant, ssh does not say what to type:\n%s", got.Err)
	}

	erins := s.ask(t, "erin", "db-admin@db1", "1h")
	s.client(t, "approve", erins, "--yes").Want(t, 0)
	s.awaitSuccess(t, "db1", "erin", "sudo -n -u postgres true")

	id := strings.TrimSpace(s.client(t, "request", "db-admin@db1", "--why", "from Windows", "--no-wait").Want(t, 0).Out)
	s.approve(t, id, "bob")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
	for _, shell := range []string{"cmd", "sh"} { // the first login collects the certificate
		for _, destination := range []string{"postgres@db1", "postgres@10.77.0.21"} {
			s.alice(t, "sh", "-c", "rm -f "+aliceProfile+"/AppData/Local/pim-ssh/logins/*").Want(t, 0)
			if got := s.alice(t, "MATCH_SHELL="+shell, windowsSSH, destination, "id -un").Want(t, 0); got.Out != "postgres\n" {
				t.Errorf("ssh %s by %s:\n%s%s", destination, shell, got.Out, got.Err)
			}
		}
	}
	if printed := s.Get(t, "desk", "/srv/wine/match.out"); len(printed) > 0 {
		t.Errorf("pim-ssh match wrote into ssh's output: %q", printed)
	}

	s.client(t, "setup", "--remove").Want(t, 0)
	if config := s.Get(t, "desk", aliceProfile+"/.ssh/config"); len(config) > 0 {
		t.Errorf("left in ssh_config: %s", config)
	}
	if got := s.client(t, "ssh", "postgres@db1", "id -un").Want(t, 0); got.Out != "postgres\n" {
		t.Errorf("pim-ssh ssh:\n%s%s", got.Out, got.Err)
	}
	s.client(t, "return", id).Want(t, 0)
	s.client(t, "ssh", "postgres@db1", "true").Refused(t)
}
