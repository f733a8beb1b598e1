//go:build root

package enforce

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest/ostest"
)

const (
	sessionLine = "session\trequired\tpam_pim.so\n"
	systemdLine = "session optional pam_systemd.so\n"
)

func TestOurPAMLinesAreInstalledThroughPAMAuthUpdateOnDebian(t *testing.T) {
	const enable, session = "pam-auth-update --package --enable pim-ssh", "/etc/pam.d/common-session"
	ostest.Run(t, ostest.Cases{
		"the tool runs only when the mode changes": func(o *ostest.OS) {
			h := dbHost(o)
			o.Must(h.addModuleLines(o.Context(), false), h.addModuleLines(o.Context(), false))
			o.WantCalls("", enable)
			o.Must(h.addModuleLines(o.Context(), true), h.addModuleLines(o.Context(), true))
			o.WantCalls("", enable+" systemd+pim-ssh")
			if text := o.Read(session); !strings.HasPrefix(text, sessionLine) ||
				!strings.HasSuffix(text, configfiles.InsideLine+systemdLine) {
				o.Error(text)
			}
			o.Replace("/etc/pam.d/common-account", "pam_pim.so", "pam_permit.so")
			o.Must(h.addModuleLines(o.Context(), true))
			o.WantCalls("", enable+" systemd+pim-ssh")
		},
		"lines that the tool placed well stay where they are": func(o *ostest.OS) {
			h := dbHost(o)
			o.Must(h.addModuleLines(o.Context(), false))
			placed := "session required pam_unix.so\n" + sessionLine + configfiles.InsideLine + systemdLine
			o.Write("/opt/placed", placed)
			o.Tool("pam-auth-update", "cp /opt/placed "+session)
			o.Must(h.addModuleLines(o.Context(), true))
			o.WantFile(session, placed)
		},
		"the profile for pam_systemd is enabled before that is installed": func(o *ostest.OS) {
			h := dbHost(o)
			o.Replace(session, systemdLine, "")
			o.Must(h.addModuleLines(o.Context(), false), h.addModuleLines(o.Context(), true))
			o.WantCalls("", enable, enable+" systemd+pim-ssh")
		},
		"a profile is missing": func(o *ostest.OS) {
			o.Remove("/usr/share/pam-configs/pim-ssh")
			o.WantError(dbHost(o).addModuleLines(o.Context(), false), "profile pim-ssh is missing")
		},
		"a stack cannot be read": func(o *ostest.OS) {
			h := dbHost(o)
			o.Must(h.addModuleLines(o.Context(), false))
			o.MakeUnreadable(session)
			o.WantError(h.addModuleLines(o.Context(), false), "too many links")
		},
	})
}

func TestPAMServiceFilesAreEditedOnlyAsNeededAndKeepTheirMode(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"only services get the line before pam_systemd": func(o *ostest.OS) {
			others := []string{"/etc/pam.d/systemd-user", "/etc/pam.d/common-x", "/etc/pam.d/login.orig"}
			for _, path := range append(others, "/opt/login") {
				o.Write(path, systemdLine)
			}
			o.Link("/etc/pam.d/login", "/opt/login")
			o.Link("/etc/pam.d/dangling", "/nowhere")
			o.Must(os.Mkdir("/etc/pam.d/backups", 0o755), os.Chmod("/opt/login", 0o640), os.Chown("/opt/login", 0, 7))
			o.Must(dbHost(o).addInsideLines())
			for _, path := range others {
				o.WantFile(path, systemdLine)
			}
			o.WantFile("/opt/login", configfiles.InsideLine+systemdLine)
			var stat unix.Stat_t
			o.Must(unix.Stat("/opt/login", &stat))
			if stat.Mode&0o777 != 0o640 || stat.Gid != 7 {
				o.Errorf("the mode is %o and the group %d", stat.Mode, stat.Gid)
			}
		},
		"a file that needs no change is not written": func(o *ostest.OS) {
			o.Write("/etc/ours", "same")
			o.Freeze("/etc/pam.d", "/etc/ours")
			o.Must(dbHost(o).addInsideLines(), WriteFile("/etc/ours", "same", 0o644))
		},
		"user_readenv is off only while logins are recorded": func(o *ostest.OS) {
			h := dbHost(o)
			before := o.Files()
			o.WantFindings(h.verifyUserReadenv())
			h.RecordsLogins = true
			o.Must(h.setUserReadenv(), dbHost(o).setUserReadenv())
			wantFiles(o, before)
			o.Must(h.setUserReadenv())
			o.Freeze(sshdStack)
			o.WantError(dbHost(o).setUserReadenv(), sshdStack)
		},
		"failures are reported": func(o *ostest.OS) {
			h := dbHost(o)
			h.RecordsLogins = true
			o.Freeze(sshdStack, "/etc/pam.d/sudo")
			o.WantError(h.setUserReadenv(), sshdStack)
			o.WantError(addNoPasswordLines(), "/etc/pam.d/sudo")
		},
	})
}
