//go:build root

package pamtest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/packaging/test/wait"
)

var cgroups atomic.Int32

// cgroup creates a cgroup at path below a new parent cgroup, and returns its directory. Both are removed when the test
// ends.
func cgroup(t testing.TB, path string) string {
	t.Helper()
	root := "/sys/fs/cgroup"
	if _, err := os.Stat(root + "/unified/cgroup.procs"); err == nil {
		root += "/unified" // this machine has both cgroup v1 and v2
	}
	own := filepath.Join(root, fmt.Sprintf("pamtest-%d-%d", os.Getpid(), cgroups.Add(1)))
	must(t, os.MkdirAll(filepath.Join(own, path), 0o755))
	t.Cleanup(func() {
		for dir := filepath.Join(own, path); len(dir) >= len(own); dir = filepath.Dir(dir) {
			removeWhenEmpty(t, dir)
		}
	})
	return filepath.Join(own, path)
}

// removeWhenEmpty removes a cgroup. It waits up to a minute for the last process in it to exit.
func removeWhenEmpty(t testing.TB, dir string) {
	t.Helper()
	wait.For(t, dir+" is empty", func() bool { return !errors.Is(os.Remove(dir), syscall.EBUSY) })
}

// in returns a shell command that moves itself into a cgroup and then runs args.
func in(cgroup string, args ...string) []string {
	return append([]string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, cgroup}, args...)
}

func TestProcessCountsAsInsideAGrantOnlyIfItRunsInAGrantsUnit(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	unit := principal + ".service"
	for sentence, c := range map[string]struct {
		path   string
		inside bool
	}{
		"in the unit":                       {unit, true},
		"in a session of the unit":          {unit + "/s-1", true},
		"in the unit under a slice":         {"x.slice/" + unit, true},
		"in a user's cgroup of that name":   {"user.slice/user-1.slice/" + unit + "/x", true},
		"outside":                           {"system.slice", false},
		"in a scope of that name":           {principal + ".scope", false},
		"in a name with more behind":        {unit + "x", false},
		"in a name with more in front":      {"x" + unit, false},
		"in a name a letter short":          {principal[:31] + ".service", false},
		"in a name with a letter too many":  {principal + "a.service", false},
		"in a name with a capital":          {strings.ToUpper(principal) + ".service", false},
		"in a name with a digit not base32": {principal[:31] + "1.service", false},
		"in the timer's service":            {principal + "-end.service", false},
		"in the bare principal":             {principal, false},
	} {
		t.Run(sentence, func(t *testing.T) {
			st := newStack(s, t, module, []string{})
			// Inside skips the line that denies.
			text := "session [success=1 default=ignore] " + module +
				" inside\nsession required pam_deny.so\nsession required pam_permit.so\n" +
				"account [ignore=1 default=ignore] " + module +
				" inside\naccount required pam_deny.so\naccount required pam_permit.so\n"
			must(t, os.WriteFile(filepath.Join(st.conf, "sudo-i"), []byte(text), 0o644))
			got := st.runConversation(conversation{Service: "sudo-i", User: "root", ConfDir: st.conf, Calls: "AO",
				Cgroup: cgroup(t, c.path)})
			want := results("account", "success", "open", "success")
			if !c.inside {
				want["open"] = "Cannot make/remove an entry for the specified session"
			}
			if diff := cmp.Diff(want, got.Results); diff != "" {
				t.Errorf("verdicts (-want +got):\n%s", diff)
			}
		})
	}
}

// TestLoginShellStartedInAGrantsUnitSkipsPAMSystemd uses Debian's stacks as pam-auth-update writes them, with pam_exec
// instead of pam_systemd.
func TestLoginShellStartedInAGrantsUnitSkipsPAMSystemd(t *testing.T) {
	s := newInstalledSandbox(t)
	s.enforce("root", "postgres")
	s.startAgent(t, allowing)
	for _, file := range []string{"common-session", "runuser-l"} {
		text := strings.ReplaceAll(s.read("/etc/pam.d/"+file), "pam_systemd.so",
			"pam_exec.so /bin/touch /run/systemd-ran")
		s.write("/etc/pam.d/"+file, text, 0o644)
	}
	unit := cgroup(t, principal+".service/s-1")
	for sentence, c := range map[string]struct {
		args  string
		skips bool
	}{
		"sudo -i":  {"setpriv --reuid=61001 --regid=61001 --clear-groups sudo -n -i true", true},
		"su -":     {"su - postgres -c true", true},
		"su":       {"su postgres -c true", true},
		"sudo su":  {"setpriv --reuid=61001 --regid=61001 --clear-groups sudo -n su - -c true", true},
		"runuser":  {"runuser postgres -c true", true},
		"sudo":     {"setpriv --reuid=61001 --regid=61001 --clear-groups sudo -n true", true},
		"runuser-": {"runuser -l postgres -c true", false}, // its own pam_systemd line is util-linux's
	} {
		t.Run(sentence, func(t *testing.T) {
			ran := func(args []string) bool {
				t.Helper()
				if got := s.run(args...); got.code != 0 {
					t.Fatalf("%q: exit %d: %s", args, got.code, got.out)
				}
				return os.Remove(s.path("/run/systemd-ran")) == nil
			}
			if ran(in(unit, strings.Fields(c.args)...)) == c.skips {
				t.Errorf("inside the unit pam_systemd skipped: %v, want %v", !c.skips, c.skips)
			}
			if interactive := sentence != "sudo" && sentence != "runuser"; ran(strings.Fields(c.args)) != interactive {
				t.Errorf("outside the unit pam_systemd ran: %v, want %v", !interactive, interactive)
			}
		})
	}
}

// TestRunuserLoginInGrantUnitSkipsPAMSystemd has the line that enforce adds to runuser-l.
func TestRunuserLoginInGrantUnitSkipsPAMSystemd(t *testing.T) {
	s := newInstalledSandbox(t)
	const systemd = "-session\toptional\tpam_systemd.so"
	debians := s.read("/etc/pam.d/runuser-l")
	if !strings.Contains(debians, systemd) {
		t.Fatalf("runuser-l has no line %q:\n%s", systemd, debians)
	}
	stands := "session [success=1 default=ignore] pam_pim.so inside\n-session optional pam_exec.so /bin/touch " +
		"/run/systemd-ran"
	s.write("/etc/pam.d/runuser-l", strings.Replace(debians, systemd, stands, 1), 0o644)
	for _, c := range []struct {
		args []string
		ran  bool
	}{{in(cgroup(t, principal+".service"), "runuser", "-l", "postgres", "-c", "true"), false},
		{[]string{"runuser", "-l", "postgres", "-c", "true"}, true}} {
		if got := s.run(c.args...); got.code != 0 {
			t.Fatalf("%q: exit %d: %s", c.args, got.code, got.out)
		}
		if ran := os.Remove(s.path("/run/systemd-ran")) == nil; ran != c.ran {
			t.Errorf("%q: pam_systemd ran: %v, want %v", c.args, ran, c.ran)
		}
	}
}
