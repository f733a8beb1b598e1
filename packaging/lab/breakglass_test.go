//go:build lab

package lab

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

// revise gives a host the next policy revision, changed by edit, and signed by both stewards and the given custodians.
func (s *hostLab) revise(t testing.TB, host string, edit func(*policy.Document), custodians ...privateKey) {
	t.Helper()
	doc := s.deployment.NextPolicy(edit)
	doc.V = max(doc.V, doc.MinVersion())
	signers := []ssh.Signer{s.deployment.Keys["dave"], s.deployment.Keys["frank"]}
	for _, key := range custodians {
		signers = append(signers, key)
	}
	proof := s.deployment.SignPolicyWith(doc, signers...)
	s.deployment.AdoptPolicy(proof)
	s.writeAgentDir(t, host, proof, "policy", fmt.Sprintf("%08d.json", doc.Revision))
	s.root(t, host, "systemctl restart pim-hostd").Want(t, 0) // the agent applies the policy when it starts
}

// custodians creates n custodian keys named c1, c2 and so on, and writes the private keys under /root on desk. It
// returns the keys, and their entries for the policy.
func (s *hostLab) custodians(t testing.TB, n int) (keys []privateKey, listed map[policy.CustodianName]statement.Key) {
	t.Helper()
	listed = map[policy.CustodianName]statement.Key{}
	for i := range n {
		name := fmt.Sprintf("c%d", i+1)
		key := newKey(t)
		public, err := statement.KeyOf(key.PublicKey())
		if err != nil {
			t.Fatal(err)
		}
		s.Put(t, "desk", "/root/"+s.hosts[0]+"/"+name, 0o600, key.pem(t))
		keys = append(keys, key)
		listed[policy.CustodianName(name)] = public
	}
	return keys, listed
}

// custodiansSSH is an ssh command that uses only key files, as on a computer without pim-ssh.
var custodiansSSH = []string{"ssh", "-F", "none", "-o", "IdentitiesOnly=yes", "-o", "IdentityAgent=none",
	"-o", "BatchMode=yes", "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "-o",
	"LogLevel=ERROR"}

// custodianSSH returns the ssh command that logs in as breakglass on a host with the named custodians' keys.
func (s *hostLab) custodianSSH(host string, keys ...string) []string {
	words := slices.Clone(custodiansSSH)
	for _, key := range keys {
		words = append(words, "-i", "/root/"+host+"/"+key)
	}
	return append(words, "breakglass@"+host)
}

// breakglassReady waits until the agent has applied the newest policy, and checks that break-glass is set up for the
// given number of custodians.
func (s *hostLab) breakglassReady(t testing.TB, host string, number int) {
	t.Helper()
	applied := fmt.Sprintf(`grep -qw '"revision":%d' /var/lib/pim-ssh/host/in-step`, s.deployment.Chain.Ref().Revision)
	wait.Within(t, "the policy on "+host, timeout, func() bool { return s.root(t, host, applied).Code == 0 })
	s.root(t, host, fmt.Sprintf("test $(grep -c ^restrict /etc/ssh/pim-ssh-breakglass) = %d && "+
		"grep -q 'pam_pim.so breakglass' /etc/pam.d/sudo-i && systemctl cat pim-breakglass@1-1", number)).Want(t, 0)
	s.AwaitSSHD(t, host)
}

// Two custodians become root by plain ssh with brokers and agent killed, no name service, no default route, no D-Bus
// and no logind, the clock a day ahead, nologin files, and an sshd that admits another group only. One custodian, or
// wrong keys, do not. The session ends on time, whatever runs in it.
func TestTwoOfThreeCustodiansGetRootWithBrokersAndAgentDown(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	host := s.hosts[0]
	keys, listed := s.custodians(t, 5) // c4 is removed later, c5 is no custodian
	delete(listed, "c5")
	section := policy.Breakglass{Needed: 2, Custodians: listed, Longest: 30, Delay: 3600}
	s.revise(t, host, func(doc *policy.Document) { doc.Breakglass = &section })
	s.breakglassReady(t, host, 4)
	delete(listed, "c4")
	s.revise(t, host, func(doc *policy.Document) { doc.Breakglass = &section }, keys[:2]...)
	s.breakglassReady(t, host, 3)

	s.Kill(t, host)
	s.shiftClock(t, host)
	s.root(t, host, `printf 'AllowGroups sshusers\nDenyUsers breakglass\nForceCommand /bin/false\n' \
			>>/etc/ssh/sshd_config
		touch /etc/nologin /run/nologin && chage -E 0 -M 1 -d 2020-01-01 breakglass && usermod -L breakglass
		ip route flush default; echo nameserver 192.0.2.1 >/etc/resolv.conf
		systemctl stop dbus.socket dbus.service systemd-logind.service; systemctl restart ssh`).Want(t, 0)

	for sentence, offered := range map[string][]string{
		"one key":                            {"c1"},
		"one key twice":                      {"c1", "c1"},
		"one, and one that was never listed": {"c1", "c5"},
		"one, and a removed custodian's":     {"c2", "c4"},
	} {
		if got := s.Exec(t, "desk", append(s.custodianSSH(host, offered...), "id")...); got.Code != 255 {
			t.Errorf("%s: exit %d\n%s", sentence, got.Code, got.Out)
		}
	}
	begun := time.Now()
	session := s.BeginLab(t, slices.Concat([]string{"exec", "desk", "-t", "--"}, s.custodianSSH(host, "c3", "c1"))...)
	session.Expect(t, "$ ", timeout)
	session.Type(t, "sudo -i")
	session.Expect(t, "root@", timeout)
	session.Type(t, "echo $(id -un) in $(tail -n 1 /proc/self/cgroup)")
	session.Expect(t, "root in 0::/system.slice/pim-breakglass@1-", timeout)
	if got := s.root(t, host, "systemctl restart pim-breakglass@1-*.service"); got.Code == 0 {
		// needrestart would do that
		t.Errorf("the session was restarted: %s", got.Out)
	}
	session.Type(t, "(trap '' TERM HUP; setsid sleep 7907 &) ; (trap '' TERM HUP; exec sleep 7908)")
	s.awaitProcesses(t, host, map[string]string{"in the background": "root .*sleep 7907$",
		"at the terminal": "root .*sleep 7908$"})
	s.ExecAs(t, host, "breakglass", "sudo", "-n", "id").Refused(t) // the account alone gives nothing
	s.awaitNoProcess(t, host, "sleep 790[78]$")
	if took := time.Since(begun); took < section.Longest.Std() {
		t.Errorf("it ended after %v, want %v", took, section.Longest.Std())
	}
	entry := string(s.Get(t, host, "/var/lib/pim-ssh/entries/1"))
	for _, name := range []string{"c1", "c3"} {
		if !strings.Contains(entry, string(listed[policy.CustodianName(name)])+" "+name+"\n") {
			t.Errorf("%s is not named:\n%s", name, entry)
		}
	}
	if typed := s.root(t, host, "cat /var/lib/pim-ssh/recordings/00/00/01/ttyin").Out; !strings.Contains(typed,
		"sleep 7908") {
		t.Errorf("sudo recorded %q", typed)
	}
	t.Run("a full disk and a journal that hangs", func(t *testing.T) { s.enterFullHost(t, host) })
	t.Run("a disk that never answers", func(t *testing.T) {
		s.root(t, host, "cd /var/lib/pim-ssh && umount entries recordings && rm entries/last && mkfifo entries/last").
			Want(t, 0)
		s.Exec(t, "desk", append(s.custodianSSH(host, "c1", "c2"), "sudo -n id -u")...).Want(t, 0)
	})
}

// enterFullHost checks that break-glass sessions are logged to /run when the disk is full, and that sudo still runs
// commands that it cannot record.
func (s *hostLab) enterFullHost(t *testing.T, host string) {
	s.root(t, host, `cd /var/lib/pim-ssh && for dir in entries recordings; do
			mount -t tmpfs -o size=4k full $dir && ! head -c 9999 /dev/zero >$dir/x
		done 2>/dev/null
		systemctl kill -s STOP systemd-journald`).Want(t, 0)
	got := s.Exec(t, "desk", append(s.custodianSSH(host, "c1", "c2"), "sudo -n id -u")...).Want(t, 0)
	if got.Out != "0\n" || s.root(t, host, "grep 'custodian: .* c2' /run/pim-ssh/entries/*").Code != 0 {
		t.Errorf("%q, written down as %s", got.Out, s.root(t, host, "head /run/pim-ssh/entries/*").Out)
	}
}

// shiftClock makes every process that a host starts from now on see a clock that is one day ahead. It uses a preloaded
// library, because all machines share one kernel and its clock.
func (s *hostLab) shiftClock(t *testing.T, host string) {
	t.Helper()
	const shift = `#define _GNU_SOURCE
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t c, struct timespec *t)
{
	int e = (int)syscall(SYS_clock_gettime, c, t);
	if (c == CLOCK_REALTIME) t->tv_sec += 86400;
	return e;
}
int gettimeofday(struct timeval *restrict t, void *restrict z)
{
	struct timespec s;
	int e = clock_gettime(CLOCK_REALTIME, &s);
	t->tv_sec = s.tv_sec; t->tv_usec = s.tv_nsec / 1000; (void)z;
	return e;
}
time_t time(time_t *t) { struct timespec s; clock_gettime(CLOCK_REALTIME, &s); if (t) *t = s.tv_sec; return s.tv_sec; }
`
	dir := t.TempDir()
	source := filepath.Join(dir, "shift.c")
	library := filepath.Join(dir, "shift.so")
	if err := os.WriteFile(source, []byte(shift), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("gcc", "-shared", "-fPIC", "-O", "-o", library, source).CombinedOutput(); err != nil {
		t.Fatalf("cannot compile the clock library: %v: %s", err, out)
	}
	s.Put(t, host, "/usr/local/lib/shift.so", 0o755, read(t, library))
	s.Put(t, host, "/etc/ld.so.preload", 0o644, []byte("/usr/local/lib/shift.so\n"))
	now, err := statement.ParseTime(strings.TrimSpace(s.root(t, host, "date -u +%Y-%m-%dT%H:%M:%SZ").Out))
	if ahead := now.Sub(statement.TimeOf(time.Now())); err != nil || ahead < 23*60*60 {
		t.Fatalf("the clock is %d s ahead: %v", ahead, err)
	}
}
