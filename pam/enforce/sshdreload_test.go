//go:build root

package enforce

import (
	"os"
	"testing"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest/ostest"
)

func TestSSHDIsReloadedAfterChangeOrFailedReloadOrOnRootsRequest(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"by the agent only after a change, by root always": func(o *ostest.OS) {
			o.StartSystemd()
			h := dbHost(o)
			h.Unattended = true
			for _, c := range []struct {
				unattended, first bool
				want              []string
			}{{true, false, []string{reloadSSH}}, {true, false, nil}, {false, false, []string{reloadSSH}},
				{true, true, []string{reloadSSH}}} {
				h.Unattended = c.unattended
				o.Must(h.write(o.Context(), c.first))
				o.WantCalls("systemctl try-", c.want...)
			}
		},
		"a failed reload is repeated": func(o *ostest.OS) {
			o.StartSystemd()
			h := dbHost(o)
			o.FailCalls(reloadSSH)
			o.WantError(h.prepareReload(o.Context(), true)(), reloadSSH)
			o.FailCalls()
			o.Must(h.prepareReload(o.Context(), false)())
			o.WantCalls("systemctl try-", reloadSSH, reloadSSH)
			o.Freeze(reloadPending)
			o.WantError(h.prepareReload(o.Context(), false)(), reloadPending)
		},
		"with socket activation it is restarted, if it would start": func(o *ostest.OS) {
			o.StartSystemd()
			o.Tool("systemctl", "")
			h := dbHost(o)
			o.Must(h.reloadSSH(o.Context()))
			o.WantCalls("systemctl try-", "systemctl try-restart ssh.service")
			o.FailCalls("sshd -t")
			o.WantError(h.reloadSSH(o.Context()), "sshd -t")
			o.WantCalls("systemctl try-")
		},
		"not without systemd": func(o *ostest.OS) {
			h := dbHost(o)
			o.Must(h.reloadSSH(o.Context()), h.reloadUnits(o.Context()))
			o.WantCalls("")
		},
	})
}

func TestSSHDDropInMatchesModeAndFeaturesOfInstalledSSHD(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"they are as private as sshd_config": func(o *ostest.OS) {
			for _, mode := range []os.FileMode{0o600, 0o644} {
				o.Remove(configfiles.SSHDDropIn)
				o.Must(os.Chmod(configfiles.SSHDConfig, mode), dbHost(o).writeSSHD(o.Context()))
				if info, err := os.Stat(configfiles.SSHDDropIn); err != nil || info.Mode() != mode {
					o.Errorf("beside mode %v: %v, %v", mode, info, err)
				}
			}
		},
		"sshd is not installed": func(o *ostest.OS) {
			o.Remove(configfiles.SSHDConfig)
			o.WantError(dbHost(o).writeSSHD(o.Context()), "not installed")
			if mode := dropInMode(); mode != 0o600 {
				o.Error(mode)
			}
		},
		"the drop-in cannot be written": func(o *ostest.OS) {
			o.Freeze(configfiles.SSHDDropIn)
			o.WantError(dbHost(o).writeSSHD(o.Context()), configfiles.SSHDDropIn)
		},
		"penalties are set only if sshd has them and the administrator has not": func(o *ostest.OS) {
			h := dbHost(o)
			o.Must(h.writePenalties())
			o.WantExists(false, configfiles.PenaltiesDropIn)
			o.Write(h.Platform.SSH.SessionProgram, "")
			o.Must(h.writePenalties(), h.writePenalties())
			o.WantFile(configfiles.PenaltiesDropIn, configfiles.Penalties)
			o.Append(configfiles.SSHDConfig, "PerSourcePenalties no\n")
			o.Must(h.writePenalties())
			o.WantExists(false, configfiles.PenaltiesDropIn)
			o.Freeze(configfiles.PenaltiesDropIn)
			o.WantError(h.writePenalties(), configfiles.PenaltiesDropIn)
		},
	})
}
