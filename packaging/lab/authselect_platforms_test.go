//go:build lab && platforms

package lab

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/packaging/test/wait"
)

// rhelHost is an enrolled host with RHEL's layout, on which the authselect profile is `sssd with-faillock with-sudo`.
type rhelHost struct{ *hostLab }

// The steps share the host, and each leaves it released.
func TestEnforcementWorksOnAHostThatUsesAuthselect(t *testing.T) {
	parallel(t)
	s := rhelHost{newPool([]string{"db1"}, "--system", "db1=rhel-layout").bareHostLab(t, anyHosts(1))}
	s.Renew(t, "db1", "--new")
	s.enrol(t, "db1", tier)
	s.sh(t, "echo postgres:pw | chpasswd; cp -a /etc/authselect /etc/pam.d /etc/nsswitch.conf /root/")
	for _, step := range []struct {
		sentence string
		run      func(*testing.T)
	}{
		{"a trial changes nothing, and observing is undone", s.trialAndObserve},
		{"hosts as they are found", s.asFound},
		{"the administrator goes on using authselect", s.secondDay},
		{"edits while the host enforces outlast it", s.editsStay},
		{"the rpm", s.upgradeAndErase},
	} {
		if !t.Run(step.sentence, step.run) {
			return
		}
	}
}

func (s rhelHost) sh(t *testing.T, script string) string {
	t.Helper()
	return s.Exec(t, "db1", "bash", "-ec", script).Want(t, 0).Out
}

func (s rhelHost) await(t *testing.T, script string) {
	t.Helper()
	wait.Within(t, script, timeout, func() bool { return s.Exec(t, "db1", "bash", "-ec", script).Code == 0 })
}

func (s rhelHost) reset(t *testing.T) {
	t.Helper()
	s.sh(t, "cd /etc; rm -r authselect pam.d nsswitch.conf; cp -a /root/{authselect,pam.d,nsswitch.conf} .")
}

func (s rhelHost) wantSelected(t *testing.T, want string) {
	t.Helper()
	if got := strings.TrimSpace(s.sh(t, "authselect current --raw")); got != want {
		t.Errorf("selected: %q, want %q", got, want)
	}
}

// wantSu checks whether alice can su to postgres with its password. The account requires a grant, and only the PAM
// module can refuse this.
func (s rhelHost) wantSu(t *testing.T, works bool) {
	t.Helper()
	got := s.ExecAs(t, "db1", "alice", "sh", "-c", "echo pw | su postgres -c id")
	if strings.Contains(got.Out, "(postgres)") != works {
		t.Errorf("su works: want %v:\n%s%s", works, got.Out, got.Err)
	}
}

func (s rhelHost) release(t *testing.T, etc string) {
	t.Helper()
	s.sh(t, "pim-hostd release")
	if diff := cmp.Diff(etc, s.listing(t, "db1")); diff != "" {
		t.Errorf("/etc (-before +after):\n%s", diff)
	}
	s.wantSu(t, true)
}

func (s rhelHost) trialAndObserve(t *testing.T) {
	before := s.listing(t, "db1")
	s.sh(t, "pim-hostd doctor --trial")
	s.wantSelected(t, "sssd with-faillock with-sudo")
	s.sh(t, `pim-hostd observe; authselect apply-changes; grep pam_pim /etc/pam.d/system-auth
		grep '^sudoers: *files sss$' /etc/nsswitch.conf`)
	s.wantSu(t, true)
	s.release(t, before)
}

func (s rhelHost) asFound(t *testing.T) {
	const (
		ownLine = "echo 'session optional pam_umask.so umask=077' >>"
		kept    = "grep umask=077 /etc/pam.d/system-auth; "
		ours    = "authselect current --raw | grep ^custom/pim-ssh; authselect apply-changes; "
	)
	for _, host := range []struct{ sentence, make, holds string }{
		{"sssd with features", "true",
			ours + "grep pam_faillock /etc/pam.d/password-auth; grep '^sudoers: *sss files' /etc/nsswitch.conf"},
		{"a custom profile, and systemd-user in /etc as on RHEL 9", `authselect create-profile cis -b winbind --symlink-meta
			cp /usr/lib/pam.d/systemd-user /etc/pam.d/; ` + ownLine + `/etc/authselect/custom/cis/system-auth
			authselect select custom/cis with-pamaccess`, ours + kept + "grep pam_winbind /etc/pam.d/system-auth"},
		{"generated files that were edited", ownLine + "/etc/pam.d/system-auth",
			kept + "authselect current --raw | grep ^sssd"},
		{"no cron.deny, so that cronie admits only root", "rm /etc/cron.deny", "test ! -e /etc/cron.deny"},
		{"no authselect, as on Amazon Linux", "authselect opt-out; mv /usr/bin/authselect /root/program; " + ownLine +
			"/etc/pam.d/system-auth", kept + "test ! -e /etc/authselect/custom/pim-ssh; mv /root/program /usr/bin/authselect"},
	} {
		t.Run(host.sentence, func(t *testing.T) {
			defer s.reset(t)
			s.sh(t, host.make)
			before := s.listing(t, "db1")
			s.sh(t, "pim-hostd enforce; "+host.holds)
			s.wantSu(t, false)
			s.release(t, before)
		})
	}
}

func (s rhelHost) secondDay(t *testing.T) {
	defer s.reset(t)
	s.sh(t, "pim-hostd enforce; authselect enable-feature with-pamaccess; authselect check")
	s.wantSelected(t, "custom/pim-ssh with-faillock with-sudo with-pamaccess")
	s.wantSu(t, false)

	s.sh(t, "authselect create-profile mine -b local; authselect select custom/mine with-faillock --force")
	s.await(t, "authselect current --raw | grep -q '^custom/pim-ssh with-faillock *$'")
	s.sh(t, "journalctl -u pim-hostd | grep 'a different authselect profile was selected'; ! grep pam_sss /etc/pam.d/system-auth")
	s.wantSu(t, false)

	// A change to the base profile takes effect only after `authselect apply-changes`.
	s.sh(t, `echo 'session optional pam_umask.so umask=077' >>/etc/authselect/custom/mine/password-auth
		pim-hostd enforce; ! grep umask=077 /etc/pam.d/password-auth`)
	s.sh(t, "authselect apply-changes")
	s.await(t, "grep -q umask=077 /etc/pam.d/password-auth")

	s.sh(t, "sed -i /pam_pim/d /etc/authselect/system-auth")
	s.await(t, "grep -q 'pam_pim.so inside' /etc/pam.d/system-auth")
	s.await(t, "pim-hostd doctor --holes")
	s.sh(t, "pim-hostd release; authselect check")
	s.wantSelected(t, "custom/mine with-faillock")
}

func (s rhelHost) editsStay(t *testing.T) {
	const ownLine = "echo 'session optional pam_umask.so umask=077' >>"
	for _, edit := range []struct{ sentence, script, selected string }{
		{"in our profile", ownLine + "/etc/authselect/custom/pim-ssh/system-auth; authselect apply-changes", "custom/pim-ssh"},
		{"in a generated file", ownLine + "/etc/pam.d/system-auth", "sssd"},
		{"in a copy of our profile", "authselect create-profile copy -b custom/pim-ssh --symlink=password-auth; " + ownLine +
			"/etc/authselect/custom/copy/system-auth; authselect select custom/copy with-faillock with-sudo", "custom/copy"},
	} {
		t.Run(edit.sentence, func(t *testing.T) {
			defer s.reset(t)
			s.sh(t, "pim-hostd enforce; "+edit.script+"; pim-hostd enforce; pim-hostd release")
			s.wantSelected(t, edit.selected+" with-faillock with-sudo")
			s.sh(t, `grep umask=077 /etc/pam.d/system-auth; grep '^sudoers: *files sss$' /etc/nsswitch.conf
				authselect apply-changes; grep pam_unix /etc/pam.d/password-auth; ! grep -R 'pam_pim' /etc/pam.d /etc/authselect`)
			s.wantSu(t, true)
		})
	}
}

// newerRPM builds the host's RPM from the same programs with a higher version number, and returns its contents.
func newerRPM(t *testing.T) []byte {
	t.Helper()
	dir := t.TempDir()
	programs, _ := filepath.Glob(filepath.Join(top, portableDir, "p*")) // the pattern is valid
	for _, program := range programs {
		program, err := filepath.Abs(program)
		if err != nil || os.Symlink(program, filepath.Join(dir, filepath.Base(program))) != nil {
			t.Fatalf("cannot link %s: %v", program, err)
		}
	}
	build := exec.Command("packaging/rpm/build.sh", "pim-ssh-host")
	build.Dir = top
	build.Env = append(os.Environ(), "VERSION=99.0.0", "ARCH="+runtime.GOARCH, "DIR="+dir, "SOURCE_DATE_EPOCH=1")
	out, err := build.CombinedOutput()
	files, _ := filepath.Glob(dir + "/pim-ssh-host-99*.rpm")
	if err != nil || len(files) != 1 {
		t.Fatalf("want one newer RPM, got error %v and files %q: %s", err, files, out)
	}
	return read(t, files[0])
}

func (s rhelHost) upgradeAndErase(t *testing.T) {
	s.Put(t, "db1", "/root/newer.rpm", 0o644, newerRPM(t))
	s.sh(t, "pim-hostd enforce; rpm -U /root/newer.rpm; rpm -q pim-ssh-host-99.0.0; systemctl is-active pim-hostd")
	s.wantSu(t, false)

	s.sh(t, "rm /usr/share/man/man8/pim-hostd.8.gz")
	if got := s.root(t, "db1", "pim-hostd doctor").Out; strings.Contains(got, "dnf ") {
		t.Errorf("a missing manual is a finding:\n%s", got)
	}
	s.sh(t, "echo >>/usr/libexec/pim-ssh/enter; install -m 4755 /usr/bin/true /usr/local/bin/planted")
	if got := s.root(t, "db1", "pim-hostd doctor").Out; !strings.Contains(got, "dnf reinstall pim-ssh-host") {
		t.Errorf("doctor does not find the altered program:\n%s", got)
	}
	if got := s.sh(t, "pim-hostd standing"); strings.Count(got, "of no package") != 1 {
		t.Errorf("want one setuid program of no package:\n%s", got)
	}

	// Removal must fail while the administrator's own PAM line names the module, or that line would refuse every login.
	s.sh(t, "echo 'account requisite pam_pim.so' >>/etc/pam.d/login")
	s.root(t, "db1", "rpm -e pim-ssh-host").Want(t, 1)
	s.sh(t, `test -e /usr/lib64/security/pam_pim.so; sed -i /pam_pim/d /etc/pam.d/login
		mkdir -p /var/lib/pim-ssh/recordings/01; rpm -e pim-ssh-host
		test "$(ls /var/lib/pim-ssh)" = recordings; diff -r /root/authselect /etc/authselect; diff -r /root/pam.d /etc/pam.d`)
	s.wantSu(t, true)
}
