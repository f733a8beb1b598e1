//go:build root

package ctest

import "testing"

const (
	// loginHost is the part of a script that sets up a shell, an agent, and the variables that sshd and the PAM module set.
	loginHost = "/bin/sh= /bin/zsh= listen=/run/pim-ssh/record.sock SHELL:=/bin/zsh HOME:=/hidden PIM_SSH_HOME:=/real " +
		"SHLVL:=1"
	fallsBack = "reports unrecorded; exec /bin/zsh(-zsh) in /real"
)

func TestRecorderLauncherAcceptsOnlyValidArguments(t *testing.T) {
	run(t, loginHost, []scenario{
		{"sudo", "launch=sudo", "sudo recorder for /run/pim-ssh/record.sock"},
		{"options", "launch=sudo,--socket,/s,--required", "required sudo recorder for /s"},
		{"none", "launch=", "usage"},
		{"an unknown mode", "launch=other", "usage"},
		{"an unknown option", "launch=login,--other", "usage"},
		{"an extra argument", "launch=login,other", "usage"},
		{"threads get small stacks", "trace=pthread_setattr_default_np launch=sudo",
			"pthread_setattr_default_np; sudo recorder"},
		{"unless that fails", "trace=pthread_setattr_default_np fail=pthread_attr_init launch=sudo", "sudo recorder"},
		{"or that", "trace=pthread_setattr_default_np fail=pthread_attr_setstacksize launch=sudo", "sudo recorder"},
		{"ptrace cannot be disabled", "fail=prctl launch=login", "pim-ssh: cannot disable ptrace:; exit 125"},
		{"local accounts", "local=postgres local=ghost", "found 61010:61011; unknown 0:0"},
		{"no local accounts", "-/etc/passwd local=root", "unknown"},
	})
}

func TestLauncherPassesOnSessionExitStatusAndReportsCrashes(t *testing.T) {
	const recorder, crashed = "login recorder; ", "pim-ssh: session ended:; exit 125"
	run(t, loginHost, []scenario{
		{"an exit code", "states=10,20,20,37 launch=login", recorder + "closes 0; closes 1; exit 7"},
		{"a signal", "states=10,49 launch=login", recorder + "signal: killed"},
		{"a crash after the command may have run", "states=10 launch=login", recorder + crashed},
		{"a crash on a terminal", "terminal states=10 launch=login", recorder + "restores the terminal; " + crashed},
		{"a crash before", "launch=login", recorder + fallsBack},
		{"a hangup before", "states=00 killed launch=login", recorder + "passed on; signal: terminated"},
	})
}

func TestLauncherOfAnApprovedCommandNeverFallsBackToAShell(t *testing.T) {
	const recorder, notRun = "login recorder; ", "pim-ssh: the command did not run,; exit 125"
	run(t, loginHost+" SSH_ORIGINAL_COMMAND:=id", []scenario{
		{"no process", "fail=fork launch=command", notRun},
		{"a crash before the start", "launch=command", recorder + notRun},
		{"a crash after the command may have run", "states=10 launch=command", recorder + "pim-ssh: session ended:; exit 255"},
		{"an exit code", "states=10,20,37 launch=command", recorder + "closes 0; closes 1; exit 7"},
	})
}

func TestLoginWithoutRecorderIsMarkedUnrecordedOrRefusedIfRequired(t *testing.T) {
	var scenarios []scenario
	for _, fault := range []string{"pipe2", "fork", "dup3:1", "dup3:2", "open", "dup2"} {
		scenarios = append(scenarios, scenario{fault, "fail=" + fault + " launch=login", fallsBack},
			scenario{fault + ", required", "fail=" + fault + " launch=login,--required", "pim-ssh: refused:; exit 125"})
	}
	run(t, loginHost, scenarios)
}

func TestUnrecordedLoginRunsSameShellOrCommandAsSSHD(t *testing.T) {
	const (
		reports = "reports unrecorded; "
		shell   = "exec /bin/zsh(-zsh) in /real"
		sftp    = "/usr/libexec/sftp-server= SSH_ORIGINAL_COMMAND:=internal-sftp"
		byShell = reports + "exec /bin/zsh(zsh -c"
	)
	scenarios := []scenario{
		{"on a terminal", "terminal", reports + "pim-ssh: this session is marked; " + shell},
		{"a command", "terminal SSH_ORIGINAL_COMMAND:=id", byShell + " id) in /real"},
		{"an empty SHELL", "SHELL:=", reports + "exec /bin/sh(-sh)"},
		{"a missing shell", "SHELL:=/none", reports + "pim-ssh: cannot run /none:; exit 125"},
		{"it waits for the agent", "trace=recv", reports + "recv; " + shell},
		{"SFTP", sftp + "%20-R", reports + "exec /bin/sh(sh -c exec /usr/libexec/sftp-server -R)"},
		{"SFTP with a second command", sftp + "%20;id", byShell},
		{"a longer name", sftp + "x", byShell},
		{"another command", sftp + " SSH_ORIGINAL_COMMAND:=external-sftp", byShell},
		{"no memory for SFTP", sftp + " fail=asprintf", byShell},
		{"no sftp-server", "SSH_ORIGINAL_COMMAND:=internal-sftp", byShell},
	}
	for _, fault := range []string{"setsockopt:1", "setsockopt:2", "connect", "send"} {
		scenarios = append(scenarios, scenario{fault, "trace=recv fail=" + fault, shell})
	}
	for i := range scenarios {
		scenarios[i].script += " launch=login"
	}
	run(t, loginHost+" fail=fork", scenarios)
	run(t, "/bin/sh= HOME:=/home fail=fork", []scenario{{"no variables", "launch=login", "exec /bin/sh(-sh) in /home"}})
}
