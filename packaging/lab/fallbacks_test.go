//go:build lab && platforms

package lab

import (
	"runtime"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"pim-ssh/packaging/test/wait"
)

// What the oldest and the newest system lack or spell otherwise.
// TestEverySupportedPlatformEnforcesGrantsAndRejectsForgedAccess tells the story on both.
func TestHostCopesWithFeaturesThatTheOldestAndNewestDebianLack(t *testing.T) {
	parallel(t)
	hosts := newPool([]string{"db1", "web1"}, "--system", "db1=bullseye", "--system", "web1=forky")
	hosts.up(t)
	take := func(t *testing.T, host string) *hostLab {
		return hosts.bareHostLab(t, func([]string) []string { return []string{host} })
	}
	t.Run("Debian 11 with the system calls of Linux 5.10", func(t *testing.T) {
		s := take(t, "db1")
		confineToLinux510(t)
		s.Renew(t, "db1", "--new")
		s.root(t, "db1", `systemd-run -q --wait perl -e 'syscall(442, -1, 0, 0, 0, 0); exit !($! == 38)'`).Want(t, 0)
		s.enrol(t, "db1", tier)
		s.refusesMissingMechanisms(t, "db1")
		s.triesEnforceWithoutMountSetattr(t, "db1")
		s.root(t, "db1", "pim-hostd enforce").Want(t, 0)
		s.refusesGroupsAlone(t, "db1")
		s.expireOnDeadSystem(t, "db1", false, sampleRows(t, escapes, escape.kind))
	})
	t.Run("the newest sshd", func(t *testing.T) {
		s := take(t, "web1")
		s.bootEnforcing(t, "web1")
		s.root(t, "web1", "sshd -T >/root/settings && grep -q ^UsePAM /root/settings && ! grep -qi ^gssapi /root/settings").Want(t, 0)
		if found := s.findingsWithoutBrokers(t, "web1"); len(found) > 0 {
			t.Errorf("doctor finds %+v", found)
		}
		s.Put(t, "web1", "/etc/ssh/sshd_config.d/0-before.conf", 0o644,
			[]byte("Match User postgres\nPasswordAuthentication yes\n"))
		wantFindingThatSays(t, s.findingsWithoutBrokers(t, "web1"), "sshd_overruled", `PasswordAuthentication for postgres is "yes"`)
	})
}

// confineToLinux510 installs a seccomp filter under which newer system calls, SO_PEERPIDFD and the pidfd ioctls fail as
// they do on Linux 5.10. The filter is on the test's thread, so it applies to everything that the test starts, including
// machines.
func confineToLinux510(t *testing.T) {
	t.Helper()
	const (
		number, second, third = 0, 24, 32 // offsets in seccomp_data of the call's number and two of its arguments
		newestCall            = unix.SYS_PROCESS_MADVISE
		pidfsIoctls           = 0xff00
	)
	load := func(at uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: at}
	}
	skipUnless := func(test uint16, value uint32, skip uint8) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_JMP | test, K: value, Jf: skip}
	}
	fail := func(e unix.Errno) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(e)}
	}
	filter := []unix.SockFilter{
		load(number), skipUnless(unix.BPF_JGT, newestCall, 1), fail(unix.ENOSYS),

		skipUnless(unix.BPF_JEQ, unix.SYS_GETSOCKOPT, 3),
		load(third), skipUnless(unix.BPF_JEQ, unix.SO_PEERPIDFD, 1), fail(unix.ENOPROTOOPT),

		load(number), skipUnless(unix.BPF_JEQ, unix.SYS_IOCTL, 4),
		load(second), {Code: unix.BPF_ALU | unix.BPF_AND, K: 0xff00}, skipUnless(unix.BPF_JEQ, pidfsIoctls, 1), fail(unix.ENOTTY),

		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	runtime.LockOSThread()
	if _, _, e := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); e != 0 {
		t.Fatalf("cannot install the seccomp filter: %v", e)
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(pair[0])
	defer unix.Close(pair[1])
	_, errPeer := unix.GetsockoptInt(pair[0], unix.SOL_SOCKET, unix.SO_PEERPIDFD)
	errInfo := unix.IoctlPidfdInfo(-1, new(unix.PidfdInfo)) // EBADF without the filter
	if errPeer != unix.ENOPROTOOPT || errInfo != unix.ENOTTY {
		t.Fatalf("the filter lets pass: %v, %v", errPeer, errInfo)
	}
}

func (s *hostLab) findingsWithoutBrokers(t *testing.T, host string) []finding {
	t.Helper()
	return slices.DeleteFunc(parseDoctor(t, s.root(t, host, "pim-hostd doctor -o json")).Findings,
		func(f finding) bool { return slices.Contains(withoutBrokers, f.ID) })
}

func wantFindingThatSays(t *testing.T, found []finding, id, words string) {
	t.Helper()
	if !slices.ContainsFunc(found, func(f finding) bool { return f.ID == id && strings.Contains(f.What, words) }) {
		t.Errorf("want %s with %q, found %+v", id, words, found)
	}
}

// refusesMissingMechanisms checks that if a host in observe mode lacks something that enforcement needs, such as pidfds,
// pim-hostd says why and leaves /etc unchanged.
func (s *hostLab) refusesMissingMechanisms(t *testing.T, host string) {
	const (
		unmerge = "rm /bin && mkdir /bin && ln -s /usr/bin/* /bin && { "
		merge   = "; code=$?; rm -r /bin && ln -s usr/bin /bin && exit $code; }"
	)
	before := s.etc(t, host)
	for line, says := range map[string]string{
		"systemd-run -q --pipe --wait -p SystemCallFilter=~pidfd_open -p SystemCallErrorNumber=ENOSYS pim-hostd enforce": "pidfds do not work on this host",
		"unshare --mount sh -c 'mount --bind /dev/null /run/systemd/private && pim-hostd enforce'":                       "systemd does not answer",

		unmerge + "pim-hostd enforce" + merge: "/bin is not a link to /usr/bin",
		unmerge + "pim-hostd observe" + merge: "/bin is not a link to /usr/bin",
	} {
		if got := s.root(t, host, line).Want(t, 1); !strings.Contains(got.Err, says) {
			t.Errorf("%s: want %q in\n%s", line, says, got.Err)
		}
		if diff := cmp.Diff(before, s.etc(t, host)); diff != "" {
			t.Fatalf("%s changed /etc:\n%s", line, diff)
		}
	}
}

// triesEnforceWithoutMountSetattr checks that doctor's trial of enforce makes each mount read-only even without
// mount_setattr. A fake visudo tries to write to two of the mounts.
func (s *hostLab) triesEnforceWithoutMountSetattr(t *testing.T, host string) {
	s.root(t, host, `mkdir -p '/srv/a b/covered' && mount -t tmpfs x '/srv/a b/covered' && mount -t tmpfs -o noexec x '/srv/a b' &&
		mv /usr/sbin/visudo /root/visudo && echo 'pim_trial 1' >/root/marker`).Want(t, 0)
	s.Put(t, host, "/usr/sbin/visudo", 0o755, []byte(`#!/bin/sh
if grep -q '^trial /etc ' /proc/mounts; then cp /root/marker /srv || cp /root/marker '/srv/a b' || ! echo read-only >&2; exit; fi
exec /root/visudo "$@"
`))
	before := s.etc(t, host)
	wantFindingThatSays(t, s.findingsWithoutBrokers(t, host), "enforce_refuses", "read-only")
	s.root(t, host, `mv /root/visudo /usr/sbin/visudo && ! find /srv -name marker | grep .`).Want(t, 0)
	if found := s.findingsWithoutBrokers(t, host); len(found) != 1 || found[0].ID != "userdb_missing" {
		t.Errorf("doctor finds %+v", found)
	}
	if diff := cmp.Diff(before, s.etc(t, host)); diff != "" {
		t.Errorf("the trial changed /etc:\n%s", diff)
	}
}

// refusesGroupsAlone checks a grant of Unix groups under systemd 247, which does not read membership files. Doctor and
// the agent must both say so, and no membership file may be left behind.
func (s *hostLab) refusesGroupsAlone(t *testing.T, host string) {
	wantFindingThatSays(t, s.findingsWithoutBrokers(t, host), "userdb_missing", "does not read /run/userdb")
	d := s.deployment.Dossier("alice", "site", hostName(host), 600, newKey(t), "bob")
	s.addGrantProof(t, host, d)
	wait.Within(t, "the agent's refusal", timeout, func() bool {
		return strings.Contains(s.Journal(t, host, "pim-hostd"), "nss-systemd 249 or later")
	})
	s.revoke(t, host, d)
	wait.Within(t, "no membership", timeout, func() bool {
		return s.root(t, host, "test ! -e /run/pim-ssh/members/alice -a ! -e "+membershipFile).Code == 0
	})
}
