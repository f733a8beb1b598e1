//go:build lab && platforms

package lab

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// emulator is the directory on each machine that holds qemu-user and the arm64 programs.
const emulator = "/opt/arm64"

// TestArm64PackagesWorkUnderQEMU runs the programs of the arm64 packages under qemu-user, in place of a lab's own. The
// kernel is not told about qemu, so each is started by a script. sshd, sudo and systemd stay native and cannot load the
// arm64 module: pamcall does, through arm64's libpam.
func TestArm64PackagesWorkUnderQEMU(t *testing.T) {
	parallel(t)
	makeLocked(t, "portable", "ARCH=arm64")
	files := emulatorFiles(t)
	s := platformLab{fullLab: fullLab{labtest.Up(t, "--hosts", "1")}}
	for _, machine := range []string{"b1", "db1", "desk"} {
		tool(t, "cp", "-a", files, s.Tree(t, machine)+emulator)
	}
	s.emulate(t, "desk", "/usr/bin/pim-ssh")
	s.emulate(t, "db1", "/usr/lib/pim-ssh/pim-principals")
	s.emulateService(t, "b1", "pim-brokerd", "/usr/sbin/pim-brokerd run")
	s.emulateService(t, "db1", "pim-uplink", "/usr/lib/pim-ssh/pim-uplink")
	s.emulateService(t, "db1", "pim-hostd", "/usr/sbin/pim-hostd run")

	// What sudo and sshd would ask about alice as postgres.
	const pamcall = emulator + "/pamcall " + emulator + "/pam.d "
	const sudo, sshd = pamcall + "sudo alice $(id -u alice) postgres ", pamcall + "sshd postgres 0 postgres "
	call := func(line string) labtest.Result { return s.Exec(t, "db1", "sh", "-c", line) }
	// qemu translates code when it first runs. The agent can then miss the module's deadline, and is asked again.
	wantRefusal := func(line string) {
		t.Helper()
		wait.Within(t, "the agent's own refusal of "+line, timeout, func() bool {
			got := call(line+"echo ran").Want(t, 1)
			if got.Out != "" {
				t.Fatalf("%s started: %s", line, got.Out)
			}
			return !strings.Contains(got.Err, "did not answer")
		})
	}
	wantRefusal(sudo)
	wantRefusal(sshd)
	s.wantNoAccess(t, "alice", "db1", "postgres")

	id := s.grant(t, "alice", "db-admin@db1", "1h", "bob")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
	wait.Within(t, "alice's login", timeout, func() bool {
		return s.ssh(t, "alice", "postgres@db1", "setsid -f sleep 7601 >/dev/null 2>&1").Code == 0
	})
	certificate := regexp.MustCompile(`\S+-cert-v01\S+ \S+`).FindString(s.As(t, "alice", "ssh-add", "-L").Want(t, 0).Out)
	sshdWithCertificate := "SSH_AUTH_INFO_0='publickey " + certificate + "' " + sshd
	s.awaitSuccess(t, "db1", "root", sudo+"setsid -f sleep 7602 >/dev/null 2>&1")
	s.awaitSuccess(t, "db1", "root", sshdWithCertificate+"setsid -f sleep 7603 >/dev/null 2>&1")
	wantRefusal(pamcall + "sudo mallory $(id -u mallory) postgres ")
	wantRefusal(sshd)
	sleepers := []string{"sleep 7601", "sleep 7602", "sleep 7603"}
	for _, sleeper := range sleepers {
		s.awaitRunning(t, "db1", sleeper)
	}

	s.pim(t, "dave", "revoke", id).Ended(t)
	for _, sleeper := range sleepers {
		s.awaitGone(t, sleeper)
	}
	wantRefusal(sudo)
	wantRefusal(sshdWithCertificate)
	s.wantNoAccess(t, "alice", "db1", "postgres")
	s.pim(t, "frank", "audit", "verify").Want(t, 0)
}

// emulatorFiles builds a directory with the files of the arm64 packages, Debian 11's arm64 libraries, pamcall and its
// PAM stacks, and qemu with the native libraries that it needs.
//
// Each program is replaced by a script that starts it under qemu, and is itself renamed with the suffix " (deleted)".
// os.Executable strips that suffix, so the broker finds the script when it starts itself to check its disk.
func emulatorFiles(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "arm64")
	tool(t, "bash", "-euo", "pipefail", "-c", `
		cd "$1"
		export TRIPLET=aarch64-linux-gnu SYSROOT=$(packaging/release/sysroot.sh arm64)
		mkdir -p "$0"/{pam.d,qemu,sysroot}
		for deb in build/linux-arm64/*.deb; do dpkg-deb --extract "$deb" "$0"; done
		cp -a "$SYSROOT/lib" "$0/sysroot/"
		packaging/release/portable-cc -Wall -Wextra -Werror -o "$0/pamcall" packaging/lab/testdata/pamcall.c -lpam
		qemu=$(command -v qemu-aarch64)
		cp -L "$qemu" $(ldd "$qemu" | grep -o '/[^ ]*' || true) "$0/qemu/"
		loader=$(cd "$0" && find qemu -name 'ld-linux*' -printf "$2/%p --library-path $2/qemu")
		for program in "$0"/{pamcall,usr/bin/pim-ssh,usr/sbin/pim-*,usr/lib/pim-ssh/pim-*}; do
			mv "$program" "$program (deleted)"
			printf '#!/bin/sh\nexec %s "$0 (deleted)" "$@"\n' "$loader $2/qemu/qemu-aarch64 -L $2/sysroot" >"$program"
			chmod 755 "$program"
		done
		printf "%s required $2/usr/lib/$TRIPLET/security/pam_pim.so\n" account session | tee "$0"/pam.d/{sudo,sshd}
		chmod -R a+rX "$0"`, dir, top, emulator)
	return dir
}

// emulate replaces a program by a script that runs its arm64 build.
func (s platformLab) emulate(t *testing.T, machine, program string) {
	t.Helper()
	s.Put(t, machine, program, 0o755, []byte("#!/bin/sh\nexec "+emulator+program+` "$@"`+"\n"))
}

// emulateService restarts a service with its arm64 build. The service keeps its sandbox, except for
// MemoryDenyWriteExecute, because qemu generates machine code.
func (s platformLab) emulateService(t *testing.T, machine, unit, command string) {
	t.Helper()
	s.Put(t, machine, "/etc/systemd/system/"+unit+".service.d/arm64.conf", 0o644, []byte("[Service]\nExecStart=\nExecStart="+
		emulator+command+"\nMemoryDenyWriteExecute=no\nWatchdogSec=5min\n"))
	s.Exec(t, machine, "sh", "-c", "systemctl daemon-reload && systemctl restart "+unit).Want(t, 0)
	wait.Within(t, "qemu to run "+unit, timeout, func() bool {
		got := s.Exec(t, machine, "sh", "-c", "cat /proc/$(systemctl show --value -p MainPID "+unit+")/cmdline")
		return strings.Contains(got.Out, "qemu-aarch64")
	})
}
