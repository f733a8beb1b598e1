//go:build root

package doctor

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest/ostest"
)

// withTools installs real programs as tools, whose calls the test can then make fail.
func withTools(o *ostest.OS, names ...string) {
	for _, name := range names {
		o.Tool(name, "exec /usr/bin/"+name+` "$@"`)
	}
}

func commandFindings(o *ostest.OS) []Finding {
	withTools(o, "getent", "id")
	return CheckCommands(o.Context(), enrolled(o, nil))
}

func wantCommandsAsPostgres(o *ostest.OS, want bool) {
	o.Helper()
	found := commandFindings(o)
	if want == slices.ContainsFunc(found, func(f Finding) bool { return f.BreaksRecording(finding.Commands, "postgres") }) {
		o.Errorf("got %+v, want commands to be allowed: %t", found, want)
	}
	if slices.ContainsFunc(found, func(f Finding) bool { return f.Withholds != finding.Parts(finding.Commands) }) {
		o.Errorf("more than commands are refused: %+v", found)
	}
}

// No role of the test policy records, and the real sshd reads each configuration.
func TestDoctorReportsSettingsThatBreakOneCommandGrants(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"nothing is wrong": func(o *ostest.OS) { o.WantFindings(commandFindings(o)) },
		"a ForceCommand refuses only the commands of its account": func(o *ostest.OS) {
			o.Append(configfiles.SSHDConfig, "Match User postgres\nForceCommand /bin/menu\n")
			found := commandFindings(o)
			if len(found) != 1 {
				o.Fatalf("got %+v, want one finding", found)
			}
			const what = "pim-ssh run is refused: sshd has ForceCommand /bin/menu"
			if f := found[0]; f.Kind != finding.Warning || f.What != what || !f.BreaksRecording(finding.Commands, "postgres") ||
				f.BreaksRecording(finding.Commands, "root") || f.BreaksRecording(finding.RecordedLogins, "postgres") {
				o.Errorf("got %+v, want the warning %q, which withholds only commands as postgres", f, what)
			}
		},
		"a restricted shell": func(o *ostest.OS) {
			o.Replace("/etc/passwd", "/home/postgres:/bin/sh", "/home/postgres:/bin/rbash")
			o.WantFindings(commandFindings(o), "commands_refused postgres")
		},
		"the name service fails": func(o *ostest.OS) {
			o.FailCalls("getent passwd postgres")
			o.WantFindings(commandFindings(o), "commands_refused postgres")
		},
		"sshd fails": func(o *ostest.OS) {
			o.Tool("sshd", "exit 1")
			o.WantFindings(commandFindings(o), "commands_refused sshd")
		},
		"pam_env sets HOME": func(o *ostest.OS) {
			o.Write("/etc/environment", "HOME=/srv\n")
			o.WantFindings(commandFindings(o), "commands_refused /etc/environment")
		},
		"SELinux confines an account only while it enforces": func(o *ostest.OS) {
			o.Write("/etc/selinux/config", "SELINUXTYPE=targeted\n")
			o.Write("/etc/selinux/targeted/seusers", "postgres:user_u:s0\n")
			o.WantFindings(commandFindings(o))
			o.Write("/sys/fs/selinux/enforce", "1")
			o.WantFindings(commandFindings(o), "commands_refused postgres")
		},
		"no role logs in here": func(o *ostest.OS) {
			o.Append(configfiles.SSHDConfig, "ForceCommand /bin/menu\n")
			o.WantFindings(CheckCommands(o.Context(), withoutRoles(o)))
		},
		"the enrolment cannot be read": func(o *ostest.OS) {
			o.Append(configfiles.SSHDConfig, "ForceCommand /bin/menu\n")
			p := enrolled(o, nil)
			p.Unread = errors.New("the enrolment is damaged")
			o.WantFindings(CheckCommands(o.Context(), p))
		},
	})
}

// sshd starts pim-record as `SHELL -c "pim-record command"`. A shell that ignores -c reads the client's input instead.
func TestHostIsNotReadyIfARoleForSingleCommandsUsesAnUnknownShell(t *testing.T) {
	ostest.Run(t, ostest.Cases{"postgres has an unknown shell": func(o *ostest.OS) {
		withTools(o, "getent", "id")
		o.Replace("/etc/passwd", "/home/postgres:/bin/sh", "/home/postgres:/usr/bin/env")
		found := CheckCommands(o.Context(), enrolled(o, func(doc *policy.Document) {
			role := doc.Roles["db-admin"]
			role.CommandsOnly = true
			role.Sudo = nil
			doc.Roles["db-admin"] = role
		}))
		if len(found) != 1 || found[0].Kind != finding.Unfit {
			o.Errorf("got %+v, want one finding of the kind unfit", found)
		}
	}})
}

func TestOneCommandGrantsRequireKnownLoginShell(t *testing.T) {
	cases := ostest.Cases{}
	for shell, isKnown := range map[string]bool{
		"": true, "/bin/sh": true, "/usr/bin/bash": true, "/opt/link-to-bash": true,
		"/opt/logged-shell": false, "/opt/wrappers/bash": false, "/opt/links/sh": false, "/usr/bin/env": false,
		"/opt/missing/bash": false, "bash": false,
	} {
		cases["the shell is "+strings.ReplaceAll(shell, "/", " ")] = func(o *ostest.OS) {
			for _, wrapper := range []string{"/opt/logged-shell", "/opt/wrappers/bash"} {
				o.Write(wrapper, "#!/bin/sh\nexec /bin/bash -l\n")
				o.Must(os.Chmod(wrapper, 0o755))
			}
			o.Link("/opt/link-to-bash", "/bin/bash")
			o.Link("/opt/links/sh", "/opt/logged-shell")
			o.Replace("/etc/passwd", "/home/postgres:/bin/sh", "/home/postgres:"+shell)
			wantCommandsAsPostgres(o, isKnown)
		}
	}
	ostest.Run(t, cases)
}

func TestOneCommandGrantsAreRefusedIfAnUnsafeSSHDMatchBlockMayApply(t *testing.T) {
	const (
		network = "Address 10.77.0.0/24,!10.77.0.1"
		force   = "\nForceCommand /usr/local/bin/log-session"
	)
	cases := ostest.Cases{}
	for sentence, c := range map[string]struct {
		lines   string
		allowed bool
	}{
		"a network":                       {"Match Address 10.77.0.0/24" + force, false},
		"the exception comes first":       {"Match Address !10.77.0.5,10.77.0.0/24" + force, false},
		"the first address is excepted":   {"Match " + network + force, false},
		"a host is excepted":              {"Match Host !a.corp,*.corp" + force, false},
		"a routing domain":                {"Match RDomain blue" + force, false},
		"a chroot":                        {"Match " + network + "\nChrootDirectory /srv", false},
		"a variable from the client":      {"Match " + network + "\nAcceptEnv LANG BASH_ENV", false},
		"a variable that is set":          {"Match " + network + "\nSetEnv A=b \"HOME=/srv\"", false},
		"the account is named":            {"Match User alice,post* " + network + force, false},
		"its group is named":              {"Match Group dba " + network + force, false},
		"its group has a space":           {"Match " + network + " Group \"db admins\"" + force, false},
		"a block in an included file":     {"Match " + network + "\nInclude /etc/ssh/postgres", false},
		"all but one address is exempted": {force + "\nMatch Address *,!10.77.0.9\nForceCommand none", false},

		"a harmless setting":      {"Match " + network + "\nForceCommand none\nAcceptEnv LANG\nBanner none", true},
		"another account":         {"Match User alice " + network + force, true},
		"the account is excepted": {"Match User *,!postgres " + network + force, true},
		"another group":           {"Match Group sftp " + network + force, true},
		"its group is excepted":   {"Match Group *,!dba " + network + force, true},
		"a group with a space":    {"Match Group \"sftp users\"" + force, true},
		"the account is exempted": {force + "\nMatch User postgres\nForceCommand none\nMatch " + network + "\nBanner none", true},
	} {
		cases[sentence] = func(o *ostest.OS) {
			o.Append("/etc/group", "postgres:x:110:\ndba:x:111:postgres\ndb admins:x:112:postgres\n")
			o.Write("/etc/ssh/postgres", "Match User postgres"+force+"\n")
			o.Append(configfiles.SSHDConfig, c.lines+"\n")
			wantCommandsAsPostgres(o, c.allowed)
		}
	}
	ostest.Run(t, cases)
}
