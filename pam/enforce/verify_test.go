//go:build root

package enforce

import (
	"slices"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest/ostest"
)

func TestEveryChangeToFilesThatEnforcementWroteIsDetected(t *testing.T) {
	ostest.Run(t, ostest.Cases{"one at a time": func(o *ostest.OS) {
		h := fullHost(o)
		o.Must(h.write(o.Context(), true))
		const gone, unreadable = "", "unreadable"
		const shortJump = "session \\\n [success=1 default=ignore] pam_succeed_if.so uid = 0\n" + // as 0.3.0 left it
			configfiles.InsideLine + "session optional pam_systemd.so\n"
		for _, c := range []struct{ path, text, want string }{
			{configfiles.SSHDDropIn, gone, "file_gone"},
			{h.Platform.SSH.SessionProgram, gone, "sshd_penalties"}, // as after a downgrade of OpenSSH
			{configfiles.PenaltiesDropIn, gone, "sshd_penalties"},   // as after an upgrade
			{h.Platform.SSH.SessionProgram, "invaliduser:", "sshd_penalties"},
			{configfiles.CAFile, "another key", "file_changed"},
			{configfiles.SudoersDropIn, "ALL ALL=ALL", "file_changed"},
			{configfiles.EnforcingDir + "/postgres", gone, "account_not_governed postgres"},
			{configfiles.EnforcingDir + "/" + configfiles.ConsoleRefused, gone, "console_mode"},
			{configfiles.ExemptKeysDir + "/postgres", someKey, "file_changed"},
			{configfiles.ExemptKeysDir + "/root", someKey, "file_changed"},
			{configfiles.OwnKeysDir + "/alice", gone, "file_changed"},
			{"/etc/pam.d/runuser-l", "session optional pam_systemd.so\n", "pam_moves_sessions"},
			{"/etc/pam.d/runuser-l", shortJump, "pam_jumps_to_systemd"},
			{"/etc/pam.d/common-session", shortJump, "pam_jumps_to_systemd"},
			{"/etc/pam.d/runuser-l", unreadable, "unread"},
			{"/etc/pam.d/sudo", "@include common-auth\n", "pam_asks_password"},
			{"/etc/pam.d/sshd", "session required pam_env.so user_readenv=1\n", "recording_readenv"},
			{"/etc/cron.deny", "postgres\n", "scheduler_open /etc/cron.deny breakglass"},
		} {
			existed := o.Exists(c.path)
			before := o.Read(c.path)
			switch c.text {
			case gone:
				o.Remove(c.path)
			case unreadable:
				o.MakeUnreadable(c.path)
			default:
				o.Write(c.path, c.text)
			}
			o.WantFindings(h.Verify(), c.want)
			o.Remove(c.path)
			if existed {
				o.Write(c.path, before)
			}
		}
		o.MakeUnreadable(configfiles.OwnKeysDir)
		o.WantFindings(h.Verify(), "unread "+configfiles.OwnKeysDir)
	}})
}

func TestAccountCreatedByTheAgentLosesAnyExistingAuthorizedKeys(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"other accounts": func(o *ostest.OS) {
			o.Append("/etc/passwd", "toor:x:0:0::/:/bin/sh\nno,name:x:7:7::/:/bin/sh\n")
			if got := dbHost(o).OtherAccounts(); !slices.Equal(got, []statement.Account{"alice", "sshd"}) {
				o.Error(got)
			}
		},
		"a made account loses its listed keys": func(o *ostest.OS) {
			const alice, zoe = configfiles.OwnKeysDir + "/alice", configfiles.OwnKeysDir + "/zoe"
			addMadeAccount(o, "zoe", "")
			o.Write(alice, someKey)
			o.Must(RemoveKeysOfMade("zoe"), RemoveKeysOfMade("alice"))
			o.WantExists(false, zoe)
			o.WantFile(alice, someKey)
			o.Write(zoe, someKey)
			o.Must(RemoveKeysOfMade("zoe"))
			o.WantFile(zoe, configfiles.NoKeys)

			o.Write(zoe, someKey)
			o.Freeze(zoe)
			o.WantError(RemoveKeysOfMade("zoe"), zoe)
			o.Remove("/etc/passwd")
			o.WantError(RemoveKeysOfMade("zoe"), "/etc/passwd")
		},
	})
}
