//go:build root

package units

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/pam/hosttest/ostest"
)

// Only units with processes count as services, and not those that any login starts.
func TestListOfRunningUserServicesOmitsIdleAndDefaultUnits(t *testing.T) {
	manager := t.TempDir()
	for dir, populated := range map[string]string{"app.slice/shop.service": "1", "app.slice/shop.service/inner": "1",
		"app.slice/idle.service": "0", "app.slice/dbus.socket": "1", "session.slice/pipewire.service": "1",
		"init.scope": "1", "user.slice/podman.scope": "1"} {
		dir = filepath.Join(manager, dir)
		if err := errors.Join(os.MkdirAll(dir, 0o755),
			os.WriteFile(dir+"/cgroup.events", []byte("populated "+populated+"\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	m := Manager{services: runningServices(manager)}
	if !m.InUse() || m.String() != "runs shop.service, podman.scope" {
		t.Error(m)
	}
}

func TestUserManagerIsInUseIfItRunsServicesOrStartsThemAtBoot(t *testing.T) {
	const unit, home = "user@1000.service", "/home/alice"
	const timer = home + "/.config/systemd/user/timers.target.wants/a.timer"
	want := func(o *ostest.OS, account string, inUse bool, why string) {
		o.Helper()
		if m := ReadManager(account, unit); m.InUse() != inUse || (inUse && m.String() != why) {
			o.Errorf("in use %v: %s", m.InUse(), m)
		}
	}
	const atBoot = "starts its services at boot"
	ostest.Run(t, ostest.Cases{
		"units start at boot only with lingering and without a mask": func(o *ostest.OS) {
			o.Write(timer, "")
			want(o, "alice", false, "")
			o.Write(LingerDir+"/alice", "")
			o.Link("/etc/systemd/system/"+unit, "/opt/units/user@.service")
			want(o, "alice", true, atBoot)
			if m := ReadManager("alice", ""); m.InUse() || m.String() == atBoot {
				o.Errorf("without a unit: %s", m)
			}
			o.Link("/run/systemd/system/"+unit, "/dev/null")
			want(o, "alice", false, "")
		},
		"lingering alone loses nothing": func(o *ostest.OS) {
			o.Write(LingerDir+"/alice", "")
			o.Write(LingerDir+"/unknown", "")
			want(o, "alice", false, "")
			want(o, "unknown", false, "")
			o.Write(home+"/.profile", "")
			want(o, "alice", false, "")
		},
		"a home that cannot be searched may have units": func(o *ostest.OS) {
			o.Write(LingerDir+"/alice", "")
			o.MakeUnreadable(home)
			want(o, "alice", true, atBoot)
			o.Replace("/etc/passwd", home, "/home/[")
			want(o, "alice", true, atBoot)
		},
		"five services are named": func(o *ostest.OS) {
			for n := range 5 {
				o.AddUserUnit(1000, fmt.Sprint(n))
			}
			want(o, "alice", true, "runs 0, 1, 2, 3, 4")
			o.AddUserUnit(1000, "5")
			want(o, "alice", true, "runs 0, 1, 2, 3, 4 and 1 more services")
		},
		"a manager runs while its cgroup has processes": func(o *ostest.OS) {
			runs := func(unit string, want bool) {
				o.Helper()
				if ManagerRuns(unit) != want {
					o.Errorf("%q: want %v", unit, want)
				}
			}
			runs(unit, false)
			cgroup := o.AddUserUnit(1000, "init.scope")
			runs(unit, true)
			o.Write(cgroup+"/cgroup.events", "populated 0\n")
			runs(unit, false)
			o.Remove(cgroup)
			o.Write("/sys/fs/cgroup/systemd/user.slice/user-1000.slice/"+unit+"/tasks", "") // version 1
			runs(unit, true)
			o.Write("/sys/fs/cgroup/user.slice/user-.slice/tasks", "")
			runs("", false)
		},
	})
}
