//go:build root

package enforce

import (
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest/ostest"
	"pim-ssh/pam/system/units"
)

const (
	postgresManager = "user@110.service"
	postgresLingers = units.LingerDir + "/postgres"
)

// postgresHost returns a host on which only postgres, its alias pg and an unknown account require a grant.
func postgresHost(o *ostest.OS) Host {
	o.Append("/etc/passwd", "pg:x:110:110::/home/postgres:/bin/sh\n")
	h := dbHost(o)
	h.GrantOnly = []statement.Account{"postgres", "unknown"}
	return withAccounts(o, h)
}

func TestSystemdUserManagersAreMaskedAndLaterRestored(t *testing.T) {
	const mask, unmask = "systemctl mask " + postgresManager, "systemctl unmask " + postgresManager
	const linger, start = "loginctl enable-linger postgres", "systemctl start --no-block " + postgresManager
	ostest.Run(t, ostest.Cases{
		"lingering from before is restored": func(o *ostest.OS) {
			o.Write(postgresLingers, "")
			o.Write(units.LingerDir+"/alice", "")
			h := postgresHost(o)
			before := o.Files()
			o.Must(h.lockSchedulers(o.Context()), h.lockSchedulers(o.Context()))
			o.WantCalls("", mask)
			o.WantExists(false, postgresLingers)
			o.WantFindings(h.verifySchedulers())
			o.Must(h.unlockSchedulers(o.Context()))
			o.WantCalls("", unmask, linger, start)
			wantFiles(o, before)
		},
		"lingering that a session set up is not restored": func(o *ostest.OS) {
			h := postgresHost(o)
			o.Must(h.lockSchedulers(o.Context()))
			o.Write(postgresLingers, "")
			o.Must(h.lockSchedulers(o.Context()))
			o.Write(postgresLingers, "")
			o.Must(h.unlockSchedulers(o.Context()), h.unlockSchedulers(o.Context()))
			o.WantCalls("", mask, unmask)
			o.WantExists(false, postgresLingers)
		},
		"a removed mask returns": func(o *ostest.OS) {
			h := postgresHost(o)
			o.Must(h.lockSchedulers(o.Context()))
			o.Remove("/etc/systemd/system/" + postgresManager)
			o.WantFindings(h.verifySchedulers(), "user_manager", "user_manager")
			o.Must(h.lockSchedulers(o.Context()), h.unlockSchedulers(o.Context()))
			o.WantCalls("", mask, mask, unmask)
		},
		"an administrator's mask stays": func(o *ostest.OS) {
			o.Link("/etc/systemd/system/"+postgresManager, "/dev/null")
			h := postgresHost(o)
			before := o.Files()
			o.Must(h.lockSchedulers(o.Context()))
			o.WantFindings(h.verifySchedulers())
			o.Must(h.unlockSchedulers(o.Context()))
			o.WantCalls("")
			wantFiles(o, before)
		},
		"lingering under an administrator's mask is not restored": func(o *ostest.OS) {
			o.Link("/etc/systemd/system/"+postgresManager, "/dev/null")
			h := postgresHost(o)
			o.Must(h.lockSchedulers(o.Context()))
			o.Write(postgresLingers, "")
			o.Must(h.lockSchedulers(o.Context()), h.unlockSchedulers(o.Context()))
			o.WantExists(false, postgresLingers)
		},
		"lingering under a mask that a session removed is not restored": func(o *ostest.OS) {
			h := postgresHost(o)
			o.Must(h.lockSchedulers(o.Context()))
			o.Remove("/etc/systemd/system/" + postgresManager)
			o.Write(postgresLingers, "")
			o.Must(h.lockSchedulers(o.Context()), h.unlockSchedulers(o.Context()))
			o.WantExists(false, postgresLingers)
		},
		"a mask until the next boot is not enough": func(o *ostest.OS) {
			o.Link("/run/systemd/system/"+postgresManager, "/dev/null")
			o.Must(postgresHost(o).lockSchedulers(o.Context()))
			o.WantCalls("", mask)
		},
		"an account that only the name service knows": func(o *ostest.OS) {
			o.Must(postgresHost(o).withPasswd(nil).lockSchedulers(o.Context()))
			o.WantCalls("", mask)
		},
		"a local account needs no name service": func(o *ostest.OS) {
			h := postgresHost(o)
			o.Write("/etc/passwd", "")
			o.Must(h.lockSchedulers(o.Context()))
			o.WantCalls("", mask)
		},
		"host.yaml accepts the services later": func(o *ostest.OS) {
			o.Write(postgresLingers, "")
			o.Write(units.LingerDir+"/root", "")
			h := dbHost(o)
			o.Must(h.lockSchedulers(o.Context()))
			o.ForgetCalls()
			h.Accept = []string{"user_services postgres"}
			o.Must(h.lockSchedulers(o.Context()), h.lockSchedulers(o.Context()))
			o.WantCalls("", unmask, linger, start)
			o.Must(h.unlockSchedulers(o.Context()))
			o.WantCalls("", "systemctl unmask user@0.service", "loginctl enable-linger root",
				"systemctl start --no-block user@0.service")
		},
		"an accepted account that did not linger does not start to": func(o *ostest.OS) {
			h := postgresHost(o)
			o.Must(h.lockSchedulers(o.Context()))
			h.Accept = []string{"user_services postgres"}
			o.Must(h.lockSchedulers(o.Context()))
			o.WantCalls("", mask, unmask)
		},
	})
}

func TestUserServicesStopOnlyWhenRootAsks(t *testing.T) {
	const stop = "systemctl stop " + postgresManager
	ostest.Run(t, ostest.Cases{
		"services keep running, and grants cannot use the account": func(o *ostest.OS) {
			o.AddUserUnit(110, "shop.service")
			o.AddUserUnit(0, "backup.service")
			h := dbHost(o)
			o.Must(h.lockSchedulers(o.Context()), h.endManagers(o.Context()))
			o.WantCalls("")
			found := h.verifySchedulers()
			o.WantFindings(found, "user_services postgres", "user_services root")
			if !found[0].Withholds.Has(finding.OneAccount) || found[0].Accepted || found[1].Withholds != "" ||
				!strings.Contains(found[0].What, "shop.service") {
				o.Errorf("%+v", found)
			}
		},
		"accepted services keep running even so": func(o *ostest.OS) {
			o.AddUserUnit(110, "shop.service")
			h := postgresHost(o)
			h.StopServices = true
			h.Accept = []string{"user_services postgres", "user_services unknown"}
			o.Must(h.endManagers(o.Context()))
			o.WantCalls("")
			found := h.userServices()
			o.WantFindings(found, "user_services pg", "user_services postgres")
			if !found[1].Accepted || strings.Contains(found[1].What, "shop.service") {
				o.Errorf("%+v", found)
			}
		},
		"--stop-services": func(o *ostest.OS) {
			o.AddUserUnit(110, "shop.service")
			h := postgresHost(o)
			h.StopServices = true
			o.Must(h.lockSchedulers(o.Context()))
			o.WantFindings(h.verifySchedulers(), "user_manager", "user_manager")
			trial := h
			trial.trial = true
			o.WantFindings(trial.verifySchedulers())
			o.ForgetCalls()
			o.Must(h.endManagers(o.Context()))
			o.WantCalls("", stop)
			o.WantFindings(h.verifySchedulers())
		},
		"a manager that does not stop is killed": func(o *ostest.OS) {
			o.AddUserUnit(110, "init.scope")
			o.Tool("systemctl", "[ $1 != kill ] || : >/run/killed; test -e /run/killed")
			o.Must(postgresHost(o).endManagers(o.Context()))
			o.WantCalls("", stop, "systemctl kill --signal=KILL "+postgresManager, stop)
		},
		"enforce does not stop itself": func(o *ostest.OS) {
			o.Write("/proc/self/cgroup", "0::"+o.AddUserUnit(110, "init.scope")+"/tmux.scope\n")
			o.WantError(postgresHost(o).endManagers(o.Context()), "runs inside")
			o.WantCalls("")
		},
		"a trial tells systemd nothing": func(o *ostest.OS) {
			o.Tool("systemctl", "printf %s $SYSTEMD_OFFLINE")
			for trial, want := range map[bool]string{true: "1", false: ""} {
				if out, _ := (Host{trial: trial}).run(o.Context(), "systemctl", "stop"); string(out) != want {
					o.Errorf("trial %v: SYSTEMD_OFFLINE is %q", trial, out)
				}
			}
		},
	})
}

// What could not be undone stays in the undo file, so that the next run tries again.
func TestFailedChangesToSystemdUserManagersAreReportedAndRetried(t *testing.T) {
	locked := func(o *ostest.OS) Host {
		o.Write(postgresLingers, "")
		h := postgresHost(o)
		o.Must(h.lockSchedulers(o.Context()))
		return h
	}
	unlock := func(want string, spoil func(*ostest.OS)) func(*ostest.OS) {
		return func(o *ostest.OS) {
			h := locked(o)
			spoil(o)
			o.WantError(h.unlockSchedulers(o.Context()), want)
			o.WantExists(true, undoFile)
		}
	}
	accept := func(want string, spoil func(*ostest.OS)) func(*ostest.OS) {
		return func(o *ostest.OS) {
			h := locked(o)
			spoil(o)
			h.Accept = []string{"user_services postgres"}
			o.WantError(h.lockSchedulers(o.Context()), want)
		}
	}
	failUnmask := func(o *ostest.OS) { o.FailCalls("systemctl unmask") }
	freezeLingering := func(o *ostest.OS) { o.Freeze(units.LingerDir) }
	withoutUndoFile := func(o *ostest.OS) {
		o.Write("/etc/cron.allow", "")
		o.Write(undoFile, `{"deny":{},"created":[],"masked":[],"linger":[]}`)
		o.Freeze(undoFile)
		h := postgresHost(o)
		before := o.Files()
		o.WantError(h.lockSchedulers(o.Context()), undoFile)
		wantFiles(o, before)
		o.WantError(h.unlockSchedulers(o.Context()), undoFile)
		h.GrantOnly = nil
		o.WantError(h.lockSchedulers(o.Context()), undoFile)
	}
	ostest.Run(t, ostest.Cases{
		"unmask":            unlock("unmask", failUnmask),
		"restore lingering": unlock(units.LingerDir, freezeLingering),
		"end lingering":     unlock("remove "+postgresLingers, func(o *ostest.OS) { o.Freeze(postgresLingers) }),
		"list lingering": unlock("open "+units.LingerDir,
			func(o *ostest.OS) { o.MakeUnreadable(units.LingerDir) }),
		"read the undo file":       unlock(undoFile+": ", func(o *ostest.OS) { o.Write(undoFile, "{") }),
		"read cron.deny":           unlock("open "+cronDeny, func(o *ostest.OS) { o.MakeUnreadable(cronDeny) }),
		"read accounts":            unlock("/etc/passwd", func(o *ostest.OS) { o.Remove("/etc/passwd") }),
		"restore cron.deny":        unlock(cronDeny, func(o *ostest.OS) { o.Freeze(cronDeny) }),
		"accept: unmask":           accept("unmask", failUnmask),
		"accept: linger":           accept("open "+units.LingerDir, freezeLingering),
		"no mask without undo":     withoutUndoFile,
		"no unlinger without undo": func(o *ostest.OS) { o.Write(postgresLingers, ""); withoutUndoFile(o) },
		"remove lingering": func(o *ostest.OS) {
			o.Freeze(postgresLingers)
			o.WantError(postgresHost(o).lockSchedulers(o.Context()), postgresLingers)
		},
	})
}
