//go:build lab && slow

package lab

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

// A host whose policy has custodians enforces only once they can enter it. Enforce lists what it refuses from now on,
// and how to get back in. Purging the package restores /etc and the accounts.
func TestEnforcementIsRefusedUntilBreakGlassLoginWorks(t *testing.T) {
	parallel(t)
	s := newBareHostLab(t, anyHosts(1))
	host := s.hosts[0]
	_, listed := s.custodians(t, 3)
	doc := s.deployment.NextPolicy(func(doc *policy.Document) {
		doc.Breakglass = &policy.Breakglass{Needed: 2, Custodians: listed, Longest: 3600, Delay: 3600}
	})
	doc.V = doc.MinVersion()
	s.deployment.AdoptPolicy(s.deployment.SignPolicy(doc, "dave", "frank"))
	s.Renew(t, host, "--new")
	s.enrol(t, host, map[string]string{"tier": "db"})
	s.root(t, host, "passwd -l root").Want(t, 0)
	s.Put(t, host, "/etc/sudoers.d/mallory", 0o440, []byte("mallory ALL=(ALL:ALL) NOPASSWD: ALL\n"))
	s.ExecAs(t, host, "mallory", "sudo", "-n", "/usr/bin/id", "-u").Want(t, 0)
	before := s.listing(t, host)

	s.root(t, host, "useradd --system --shell /bin/sh breakglass").Want(t, 0)
	theirs := s.listing(t, host)
	refused := s.root(t, host, "pim-hostd enforce").Want(t, 1).Err
	if !strings.Contains(refused, "an account named breakglass exists that pim-ssh did not create") ||
		!strings.Contains(refused, "try: ") {
		t.Errorf("beside another account of that name it says\n%s", refused)
	}
	if diff := cmp.Diff(theirs, s.listing(t, host)); diff != "" {
		t.Errorf("a refused enforce changed /etc:\n%s", diff)
	}
	s.root(t, host, "userdel breakglass").Want(t, 0)
	got := s.root(t, host, "pim-hostd enforce").Want(t, 0)
	for _, want := range []string{"mallory as root, once: /usr/bin/id -u",
		"2 of the custodian keys (c1, c2, c3): pim-ssh breakglass open " + host, "pim-hostd observe", "/etc/sudoers.d/zz-pim-ssh"} {
		if !strings.Contains(got.Out, want) {
			t.Errorf("it does not say %q:\n%s", want, got.Out)
		}
	}
	if !strings.Contains(got.Err, "root has no password on this host") || strings.Contains(got.Err, "no break-glass custodians") {
		t.Errorf("it warns\n%s", got.Err)
	}
	s.AwaitSSHD(t, host)
	purge := append(s.custodianSSH(host, "c1", "c2"), "sudo -n apt-get purge -y pim-ssh-host") // as custodians
	s.Exec(t, "desk", purge...).Want(t, 0)
	wait.Within(t, "their session to be over", timeout, func() bool {
		return s.processesMatching(t, host, "breakglass") == ""
	})
	s.root(t, host, "apt-get purge -y pim-ssh; rm -rf /etc/pim-ssh").Want(t, 0)
	// Lines of the package itself and of its account.
	ours := regexp.MustCompile(`(?m)^.*(pim-|sockets.target.wants|/passwd|/group|/shadow|/gshadow).*\n`)
	if diff := cmp.Diff(ours.ReplaceAllString(before, ""), ours.ReplaceAllString(s.listing(t, host), "")); diff != "" {
		t.Errorf("/etc (-before +after):\n%s", diff)
	}
	left := s.root(t, host, "getent passwd breakglass; getent group breakglass; ls /var/lib/pim-ssh 2>/dev/null").Out
	if left != "" {
		t.Errorf("left behind:\n%s", left)
	}
}

// Where systemd uses cgroup v1 for its units, a custodians' session ends on time too.
func TestBreakGlassSessionEndsOnTimeWithHybridCgroups(t *testing.T) {
	parallel(t)
	s := newBareHostLab(t, onlyHybrid)
	s.bootEnforcing(t, hybridHost)
	_, listed := s.custodians(t, 2)
	s.revise(t, hybridHost, func(doc *policy.Document) {
		doc.Breakglass = &policy.Breakglass{Needed: 2, Custodians: listed, Longest: statement.Seconds(15), Delay: 3600}
	})
	s.breakglassReady(t, hybridHost, 2)
	s.Kill(t, hybridHost)
	session := s.BeginLab(t, append(append([]string{"exec", "desk", "--"}, s.custodianSSH(hybridHost, "c1", "c2")...),
		"sudo -n setsid sh -c \"trap '' TERM HUP; sleep 7909; true\"")...)
	s.awaitProcess(t, hybridHost, "root .*sleep 7909$")
	s.awaitNoProcess(t, hybridHost, "sleep 7909$")
	session.Wait(t, timeout)
}
