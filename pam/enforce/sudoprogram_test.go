//go:build root

package enforce

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/hosttest/ostest"
)

const (
	testSudo    = "/home/sudo"
	restricted  = "Name:\tsshd\nNoNewPrivs:\t1\n"
	sshdProgram = "/usr/sbin/sshd"
)

// hostWithSudo returns a host with custodians whose sudo has this mode, and belongs to the group 27.
func hostWithSudo(o *ostest.OS, mode uint32) Host {
	h := custodiansHost(o)
	h.Platform.Sudo.Program = testSudo
	o.Link(testSudo, o.Tool("sudo", "exit 1"))
	o.Must(os.Chown(testSudo, 0, 27), unix.Chmod(testSudo, mode))
	return h
}

func TestFirstEnforcementIsRefusedIfBreakglassCannotUseSudo(t *testing.T) {
	refused := func(want string, mode uint32, spoil func(*ostest.OS, *ostest.Systemd)) func(*ostest.OS) {
		return func(o *ostest.OS) {
			systemd := o.StartSystemd()
			h := hostWithSudo(o, mode)
			if spoil != nil {
				spoil(o, systemd)
			}
			before := o.Files()
			o.WantError(apply(o, h), "could not become root", want)
			o.WantCalls("pam-auth-update")
			wantFiles(o, before)

			h.Breakglass = nil
			o.Must(apply(o, h))
		}
	}
	mountedWith := func(flag uintptr) func(*ostest.OS, *ostest.Systemd) {
		return func(o *ostest.OS, _ *ostest.Systemd) {
			o.Must(unix.Mount(testSudo, testSudo, "", unix.MS_BIND, ""),
				unix.Mount("", testSudo, "", unix.MS_REMOUNT|unix.MS_BIND|flag, ""))
		}
	}
	ostest.Run(t, ostest.Cases{
		"only one group may run sudo": refused("breakglass may not run "+testSudo, 0o4750, nil),
		"sudo is not setuid":          refused("not setuid root", 0o755, nil),
		"sudo belongs to a user": refused("not setuid root", 0, func(o *ostest.OS, _ *ostest.Systemd) {
			o.Must(os.Chown(testSudo, 1000, 0), unix.Chmod(testSudo, 0o4755))
		}),
		"a nosuid mount": refused("nosuid", 0o4755, mountedWith(unix.MS_NOSUID)),
		"a noexec mount": refused("noexec", 0o4755, mountedWith(unix.MS_NOEXEC)),
		"sshd runs without new privileges": refused("NoNewPrivileges", 0o4755, func(o *ostest.OS, _ *ostest.Systemd) {
			o.Write(o.AddProcess(10, sshdProgram, "sshd: /usr/sbin/sshd -D [listener]")+"/status", restricted)
		}),
		"sshd will start without new privileges": refused("NoNewPrivileges", 0o4755, func(o *ostest.OS, s *ostest.Systemd) {
			s.Set(o.Platform.SSH.Service, map[string]any{"NoNewPrivileges": true})
		}),
		"only an sshd that listens with the default configuration counts": func(o *ostest.OS) {
			o.StartSystemd()
			o.Write(o.AddProcess(10, sshdProgram, "sshd: sshd -f /etc/ssh/sftp_only [listener]")+"/status", restricted)
			o.Write(o.AddProcess(12, sshdProgram, "sshd -T")+"/status", restricted)
			o.Write(o.AddProcess(11, sshdProgram, "sshd: sshd -D [listener]")+"/status", "NoNewPrivs:\t0\n")
			o.Must(apply(o, hostWithSudo(o, 0o4755)))
		},
		"later it is a finding, until breakglass is in sudo's group": func(o *ostest.OS) {
			o.StartSystemd().Set(sessionUnit, map[string]any{"NeedDaemonReload": false,
				"FragmentPath": "/etc/systemd/system/pim-breakglass@.service"})
			o.Must(apply(o, hostWithSudo(o, 0o4755)))
			h := hostWithSudo(o, 0o4750)
			o.Link(h.Platform.EnterProgram(), "/usr/bin/true")
			o.Must(apply(o, h))
			o.WantFindings(h.VerifyBreakglass(o.Context()), "breakglass_sudo "+testSudo)
			o.Append("/etc/group", "admins:x:27:breakglass\n")
			o.WantFindings(h.VerifyBreakglass(o.Context()))
		},
	})
}
