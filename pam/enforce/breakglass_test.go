//go:build root

package enforce

import (
	"os"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest/ostest"
)

const (
	sessionUnit     = "pim-breakglass@0-0.service"
	custodianPasswd = "breakglass:x:990:990:" + accountNote + ":/:/bin/bash\n"
)

func custodiansHost(o *ostest.OS) Host {
	h := dbHost(o)
	h.Breakglass = &policy.Breakglass{Needed: 1, Longest: 60,
		Custodians: map[policy.CustodianName]statement.Key{"c1": someKey}}
	return h
}

func TestBreakglassAccountIsCreatedAndRemovedWithPolicyCustodians(t *testing.T) {
	const runtimeUnit = "/run/systemd/system/pim-breakglass@.service"
	ostest.Run(t, ostest.Cases{
		"a second run changes nothing": func(o *ostest.OS) {
			o.StartSystemd()
			h := custodiansHost(o)
			o.Must(h.writeBreakglass(o.Context()))
			o.WantCalls("systemctl", "systemctl daemon-reload")
			o.Must(h.writeBreakglass(o.Context()))
			o.WantCalls("")
		},
		"the shell is repaired": func(o *ostest.OS) {
			o.Append("/etc/passwd", strings.Replace(custodianPasswd, "bash", "false", 1))
			o.Must(custodiansHost(o).writeBreakglass(o.Context()))
			o.WantCalls("", "usermod --shell /bin/bash breakglass")
		},
		"a policy without custodians closes it": func(o *ostest.OS) {
			o.StartSystemd()
			o.Must(custodiansHost(o).writeBreakglass(o.Context()))
			o.ForgetCalls()
			o.Must(dbHost(o).writeBreakglass(o.Context()), dbHost(o).writeBreakglass(o.Context()))
			o.WantFindings(dbHost(o).VerifyBreakglass(o.Context()))
			o.WantCalls("", "userdel --force breakglass", "systemctl daemon-reload")
			o.WantExists(false, configfiles.CustodianKeysFile, configfiles.BreakglassUnitFile, runtimeUnit)
		},
		"an open session keeps its time limit": func(o *ostest.OS) {
			o.Write(configfiles.BreakglassUnitFile, "the unit")
			o.Write("/sys/fs/cgroup/system.slice/"+sessionUnit+"/cgroup.procs", "")
			o.Must(dbHost(o).removeBreakglass(o.Context()))
			o.WantFile(runtimeUnit, "the unit")
		},
		"every failure is reported": func(o *ostest.OS) {
			o.StartSystemd()
			o.Append("/etc/passwd", custodianPasswd)
			o.Write("/sys/fs/cgroup/system.slice/"+sessionUnit+"/cgroup.procs", "")
			o.Write(configfiles.BreakglassUnitFile, "an older unit")
			o.Freeze(configfiles.CustodianKeysFile, configfiles.BreakglassUnitFile, configfiles.RecordingsDir,
				runtimeUnit)
			o.FailCalls("userdel", "systemctl daemon-reload")
			o.WantError(custodiansHost(o).writeBreakglass(o.Context()), configfiles.CustodianKeysFile,
				configfiles.BreakglassUnitFile, configfiles.RecordingsDir, "daemon-reload")
			o.WantError(dbHost(o).writeBreakglass(o.Context()), configfiles.CustodianKeysFile,
				configfiles.BreakglassUnitFile, runtimeUnit, "userdel", "daemon-reload")
		},
		"accounts cannot be read": func(o *ostest.OS) {
			h := custodiansHost(o)
			o.Remove("/etc/passwd")
			o.WantError(h.makeAccount(o.Context()), "/etc/passwd")
			o.WantError(h.removeAccount(o.Context()), "/etc/passwd")
		},
	})
}

// Somebody else's account of that name must not get the custodians' sudo rule, and must not be removed.
func TestSomebodyElsesAccountNamedBreakglassIsLeftAlone(t *testing.T) {
	const theirs = "breakglass:x:1001:1001:Somebody:/home/b:/bin/bash\n"
	wantTaken := func(o *ostest.OS, h Host) {
		o.Helper()
		if strings.Contains(h.Sudoers(), "breakglass") {
			o.Error(h.Sudoers())
		}
		o.WantFindings(h.VerifyBreakglass(o.Context()), "breakglass_account")
	}
	ostest.Run(t, ostest.Cases{
		"a local account": func(o *ostest.OS) {
			o.Append("/etc/passwd", theirs)
			h := withAccounts(o, custodiansHost(o))
			wantTaken(o, h)
			o.Must(h.writeBreakglass(o.Context()))
			o.WantCalls("")
			o.WantFindings(dbHost(o).VerifyBreakglass(o.Context()))
		},
		"an account that only the name service knows": func(o *ostest.OS) {
			h := custodiansHost(o)
			o.Append("/etc/passwd", theirs)
			wantTaken(o, h.withPasswd(h.passwd))
		},
	})
}

func TestEveryChangeToTheBreakGlassSetupIsDetected(t *testing.T) {
	loaded := func(fragment string, stale bool, dropIns ...string) map[string]any {
		return map[string]any{"FragmentPath": fragment, "NeedDaemonReload": stale, "DropInPaths": dropIns}
	}
	const unit, enter, dropIn = configfiles.BreakglassUnitFile, "/opt/pim-ssh/enter",
		"/etc/systemd/system/service.d/x.conf"
	type spoiler func(*ostest.OS, *ostest.Systemd, *Host)
	after := func(spoil spoiler, want ...string) func(*ostest.OS) {
		return func(o *ostest.OS) {
			o.Append("/etc/passwd", custodianPasswd)
			o.Write(enter, "")
			o.Write("/etc/pam.d/sudo-i", "account required pam_unix.so\n")
			h := custodiansHost(o)
			o.Must(os.Chmod(enter, 0o755), h.writeBreakglass(o.Context()), h.setCustodianLines(true))
			systemd := o.StartSystemd()
			systemd.Set(sessionUnit, loaded(unit, false))
			spoil(o, systemd, &h)
			o.WantFindings(withAccounts(o, h).VerifyBreakglass(o.Context()), want...)
		}
	}
	edit := func(path, old, with string) spoiler {
		return func(o *ostest.OS, _ *ostest.Systemd, _ *Host) { o.Replace(path, old, with) }
	}
	load := func(properties map[string]any) spoiler {
		return func(_ *ostest.OS, s *ostest.Systemd, _ *Host) { s.Set(sessionUnit, properties) }
	}
	ostest.Run(t, ostest.Cases{
		"nothing": after(load(loaded(unit, false))),
		"everything is removed": after(func(o *ostest.OS, _ *ostest.Systemd, _ *Host) {
			o.Replace("/etc/passwd", custodianPasswd, "")
			for _, path := range []string{configfiles.CustodianKeysFile, enter, configfiles.BreakglassDir, unit} {
				o.Remove(path)
			}
			o.Write("/etc/pam.d/sudo", "")
		}, "breakglass_account", "breakglass_keys", "breakglass_program", "breakglass_entries", "breakglass_pam",
			"breakglass_unit"),
		"everything is changed": after(func(o *ostest.OS, _ *ostest.Systemd, _ *Host) {
			o.Replace("/etc/passwd", "/bin/bash", "/bin/false")
			o.Append(configfiles.CustodianKeysFile, someKey)
			o.Must(os.Chmod(enter, 0o644))
			o.Link(configfiles.RecordingsDir, "/etc/passwd")
			o.Prepend("/etc/pam.d/sshd", "-Account required pam_nologin.so\n")
			o.MakeUnreadable("/etc/pam.d/sudo")
		}, "breakglass_account", "breakglass_keys", "breakglass_program", "breakglass_entries",
			"breakglass_pam /etc/pam.d/sshd account", "unread"),
		"a longer limit":          after(edit(unit, "RuntimeMaxSec=60s", "RuntimeMaxSec=1y"), "breakglass_unit"),
		"another unit file":       after(load(loaded("/run/other", false)), "breakglass_unit"),
		"an older unit is loaded": after(load(loaded(unit, true)), "breakglass_unit"),
		"systemd does not answer": after(load(nil), "breakglass_unit"),
		"an unreadable drop-in":   after(load(loaded(unit, false, dropIn)), "breakglass_unit"),
		"a trial does not ask systemd": after(func(_ *ostest.OS, s *ostest.Systemd, h *Host) {
			s.Set(sessionUnit, nil)
			h.trial = true
		}),
	})
}

func TestBreakglassPAMLinesAreInsertedFirstInTheirPhases(t *testing.T) {
	account := configfiles.CustodianLine("account")
	session := configfiles.CustodianLine("session")
	ostest.Run(t, ostest.Cases{
		"they are added once, and removed": func(o *ostest.OS) {
			const auth, nologin = "account\n@include common-auth\n# common-account\n",
				"account required pam_nologin.so\n"
			o.Write("/etc/pam.d/sshd", auth+nologin+"@include common-session\n")
			o.Write("/etc/pam.d/sudo", auth)
			h := dbHost(o)
			before := o.Files()
			o.Must(h.setCustodianLines(true), h.setCustodianLines(true))
			o.WantFile("/etc/pam.d/sshd", auth+account+nologin+session+"@include common-session\n")
			o.Must(h.setCustodianLines(false))
			wantFiles(o, before)
		},
		"a file cannot be read": func(o *ostest.OS) {
			o.MakeUnreadable("/etc/pam.d/sudo")
			o.WantError(dbHost(o).setCustodianLines(true), "open /etc/pam.d/sudo")
			o.WantError(writeKeepingOwner("/etc/pam.d/sudo", ""), "/etc/pam.d/sudo")
		},
		"a file cannot be written": func(o *ostest.OS) {
			o.Freeze("/etc/pam.d/sudo")
			o.WantError(dbHost(o).setCustodianLines(true), "/etc/pam.d/sudo")
		},
	})
}
